# Builds and runs the benchmarks; bench/README.md describes them.

.PHONY: bench

LAST_RELEASE = $(word 1,$(shell tail -n 1 tools/release/releases.txt))
LAST_COMMIT  = $(word 2,$(shell tail -n 1 tools/release/releases.txt))

build/bench/figures: bench/core/figures.c bench/core/kafka_cleaner.c
build/bench/processes: bench/core/processes.c
build/bench/remote_scan: bench/tiering/remote_scan.c
build/bench/stalls: bench/core/stalls.c
build/bench/stalls: private LDLIBS += -Wl,--wrap=fsync -Wl,--wrap=fdatasync

build/bench/peers: $(wildcard bench/peers/*) bench/core/workload.c build/libsediment.a Makefile bench/bench.mk
	@mkdir -p $(@D)
	$(COMPILE) -o $@ $(filter %.c %.a,$^) $(LDLIBS) -llmdb -lleveldb -lrocksdb -lsqlite3

build/bench/figures build/bench/processes build/bench/stalls build/bench/remote_scan: bench/core/workload.c bench/core/floors.c $(wildcard bench/core/*.h) build/libsediment.a Makefile bench/bench.mk
	@mkdir -p $(@D)
	$(COMPILE) -o $@ $(filter %.c,$^) build/libsediment.a $(LDLIBS)

define bench_module
build/bench/$(1)/floor.so: bench/core/lua_floor.c bench/core/workload.c bench/core/floors.c $$(wildcard bench/core/*.h) build/libsediment.a Makefile bench/bench.mk
	@mkdir -p $$(@D)
	$$(COMPILE) $$(CFLAGS_$(1)) -shared -o $$@ $$(filter %.c,$$^) build/libsediment.a $$(LDLIBS)

build/bench/$(1)/sqlite_module.so: bench/applications/sqlite_module.c Makefile bench/bench.mk
	@mkdir -p $$(@D)
	$$(COMPILE) $$(CFLAGS_$(1)) -shared -o $$@ $$< -lsqlite3

build/bench/$(1)/cache_peers.so: $$(wildcard bench/cache/*.[ch]) Makefile bench/bench.mk
	@mkdir -p $$(@D)
	$$(COMPILE) $$(CFLAGS_$(1)) -shared -o $$@ $$(filter %.c,$$^) -llmdb -lrdkafka

build/bench/$(1)/probe.so: bench/instructions/probe.c csrc/base/crc32c.c Makefile bench/bench.mk
	@mkdir -p $$(@D)
	$$(COMPILE) $$(CFLAGS_$(1)) -shared -o $$@ $$(filter %.c,$$^)
endef
$(eval $(call bench_module,5.4))
$(eval $(call bench_module,luajit))

build/bench/5.4/lmdb_module.so: bench/tables/lmdb_module.c Makefile bench/bench.mk
	@mkdir -p $(@D)
	$(COMPILE) $(CFLAGS_5.4) -shared -o $@ $< -llmdb

build/bench/repeatable.so: bench/instructions/repeatable.c Makefile bench/bench.mk
	@mkdir -p $(@D)
	$(COMPILE) -shared -o $@ $<

BENCHES := build/bench/figures build/bench/processes build/bench/5.4/floor.so build/bench/luajit/floor.so

bench:  ## run the local benchmarks, against the machine's limits and other stores (ARGS=W2)
	@sh tools/setup/install-deps.sh bench
	@$(MAKE) $(PARALLEL) built $(BENCHES)
	@mkdir -p build/bench/data
	@$(MAKE) bench-cache
	@for workload in $(if $(ARGS),'$(ARGS)',W1 W2 W3); do $(MAKE) bench-core ARGS="$$workload" || exit 1; done
	@$(MAKE) bench-peers
	@$(MAKE) bench-stalls
	@build/bench/processes
	@eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; \
	  LUA_PATH="bench/?.lua;$$LUA_PATH" '$(LUAJIT)' bench/log/writers.lua build/bench/data
	@for v in 5.4 luajit; do lua=$$([ $$v = 5.4 ] && echo '$(LUA54)' || echo '$(LUAJIT)'); \
	  (eval "$$(sh tools/setup/env.sh $$lua)"; LUA_CPATH="build/bench/$$v/?.so;$$LUA_CPATH" $$lua bench/core/figures.lua $(ARGS)) || exit 1; done
	@$(MAKE) bench-ratios
	@$(MAKE) bench-kv
	@$(MAKE) bench-applications
	@$(MAKE) bench-space
	@$(MAKE) bench-tables
	@$(MAKE) bench-transactions
	@$(MAKE) bench-jobs
	@$(MAKE) bench-queue
	@LUA54='$(LUA54)' LUAJIT='$(LUAJIT)' bench/formats/produce.sh $(COUNT)
	@$(MAKE) bench-load
	@$(MAKE) bench-reads
	@$(MAKE) bench-lookups
	@$(MAKE) bench-wakeups
	@$(MAKE) bench-flushes
	@$(MAKE) bench-limits
	@$(MAKE) bench-nginx
	@$(MAKE) bench-shipping

.PHONY: bench-cache
CACHE_PEERS := $(foreach k,5.4 luajit,build/bench/$(k)/cache_peers.so build/bench/$(k)/sqlite_module.so)

bench-cache:  ## rebuild a cache from a changelog, beside SQLite, LMDB and a broker (KEYS=1000000)
	@sh tools/setup/check-numbers.sh KEYS '$(KEYS)' ROUNDS '$(ROUNDS)'
	@+sh tools/setup/install-deps.sh bench && $(MAKE) $(PARALLEL) built $(CACHE_PEERS)
	@bench/cache/run $(or $(KEYS),1000000) $(or $(ROUNDS),3) '$(LUA54)' '$(LUAJIT)'

.PHONY: bench-core bench-peers bench-stalls
BUILD_BENCH = sh tools/setup/install-deps.sh $(1) && $(MAKE) $(PARALLEL) build/bench/$(2) && mkdir -p build/bench/data

bench-core:  ## compare the C core with minimal programs and Kafka's cleaner (ARGS=W2)
	@+$(call BUILD_BENCH,bench,figures)
	@if spec/kafka/referee classpath > /dev/null; then export REFEREE=spec/kafka/referee; \
	  else echo "notice: Kafka's cleaner is left out"; fi; build/bench/figures $(ARGS)

bench-peers:  ## compare appends and reads with LMDB, LevelDB, RocksDB and SQLite
	@+$(call BUILD_BENCH,bench,peers)
	@build/bench/peers

bench-stalls:  ## measure append latency during rolls, retention and compaction
	@+$(call BUILD_BENCH,build,stalls)
	@build/bench/stalls

.PHONY: bench-lookups
bench-lookups:  ## compare reads by offset, time and key with SQLite (COUNT=200000)
	@sh tools/setup/check-numbers.sh COUNT '$(COUNT)'
	@+sh tools/setup/install-deps.sh bench && $(MAKE) $(PARALLEL) built application-peers
	@for lua in '$(LUA54)' '$(LUAJIT)'; do (eval "$$(sh tools/setup/env.sh "$$lua")"; \
	  LUA_PATH="bench/?.lua;$$LUA_PATH" \
	  LUA_CPATH="build/bench/$$(sh tools/setup/lua-kind.sh "$$lua")/?.so;$$LUA_CPATH" \
	  "$$lua" bench/log/lookups.lua build/bench/data/lookups $(or $(COUNT),200000)) || exit 1; done

.PHONY: bench-reads bench-scale
bench-reads:  ## compare consumers, run, cat and copy with topic:records (COUNT=1000000)
	@sh tools/setup/check-numbers.sh COUNT '$(COUNT)'
	@sh tools/setup/install-deps.sh build
	@$(MAKE) $(PARALLEL) built
	@for lua in '$(LUA54)' '$(LUAJIT)'; do (eval "$$(sh tools/setup/env.sh $$lua)"; \
	  LUA_PATH="bench/?.lua;$$LUA_PATH" $$lua bench/log/read_paths.lua $(COUNT)) || exit 1; done

bench-scale:  ## measure how each operation grows at ten times the size (ARGS="topics keys=100000")
	@sh tools/setup/install-deps.sh build
	@$(MAKE) $(PARALLEL) built
	@eval "$$(sh tools/setup/env.sh '$(LUA)')"; '$(LUA)' bench/scale/init.lua $(ARGS)

.PHONY: bench-compare
bench-compare:  ## compare append times with the last release or a commit (BASE= ROUNDS=15)
	@sh tools/setup/check-numbers.sh ROUNDS '$(ROUNDS)'
	@sh tools/setup/install-deps.sh build
	@$(MAKE) $(PARALLEL) built
	@CC='$(CC)' CFLAGS='$(CFLAGS)' LIBS='$(LDFLAGS) $(LDLIBS)' LUA54='$(LUA54)' LUAJIT='$(LUAJIT)' \
	  sh bench/compare/run.sh '$(or $(BASE),$(LAST_COMMIT))' $(or $(ROUNDS),15)

.PHONY: bench-instructions instruction-probes
PROBES := build/bench/repeatable.so build/bench/5.4/probe.so build/bench/luajit/probe.so

instruction-probes: $(PROBES)
	@:

bench-instructions:  ## count instructions, and fail at 5% above the last release (ONLY= BASE=)
	@sh tools/setup/install-deps.sh instructions
	@$(MAKE) $(PARALLEL) built instruction-probes
	@old=$$(sh tools/release/build-commit.sh '$(or $(BASE),$(LAST_COMMIT))' '$(CFLAGS)') && \
	  '$(LUA54)' bench/instructions/init.lua '$(LUA54)' '$(LUAJIT)' \
	    "$$old" '$(or $(BASE),$(LAST_RELEASE))' '$(ONLY)'

.PHONY: bench-ratios
bench-ratios:  ## check the cost of features and sizes (ONLY=)
	@sh tools/setup/install-deps.sh build
	@$(MAKE) $(PARALLEL) built
	@mkdir -p build/bench/data
	@for lua in '$(LUAJIT)' '$(LUA54)'; do \
	  LUA_PATH="bench/?.lua;$${LUA_PATH:-;}" \
	  "$$lua" bench/ratios/init.lua '$(ONLY)' $(ROUNDS) || exit 1; done

.PHONY: bench-tables
bench-tables:  ## compare state tables with LMDB and ngx.shared.DICT (KEYS=1000000)
	@sh tools/setup/check-numbers.sh KEYS '$(KEYS)'
	@sh tools/setup/install-deps.sh bench
	@$(MAKE) $(PARALLEL) built
	@eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; LUA_PATH="$${LUA_PATH%;;};bench/?.lua;spec/?.lua;spec/support/?.lua;;" '$(LUAJIT)' bench/tables/init.lua $(KEYS)

.PHONY: bench-kv
bench-kv:  ## compare store:kv with LMDB on both Luas (KEYS=10000)
	@sh tools/setup/check-numbers.sh KEYS '$(KEYS)'
	@+$(call BUILD_BENCH,bench,5.4/lmdb_module.so built)
	@for lua in '$(LUA54)' '$(LUAJIT)'; do for keys in $(or $(KEYS),10000 1000000); do \
	  rm -rf build/bench/data/kv; (eval "$$(sh tools/setup/env.sh "$$lua")"; \
	  LUA_PATH="bench/?.lua;$$LUA_PATH" LUA_CPATH="build/bench/5.4/?.so;$$LUA_CPATH" \
	  "$$lua" bench/tables/kv.lua build/bench/data/kv $$keys) || exit 1; done; done; rm -rf build/bench/data/kv

.PHONY: bench-applications application-peers
application-peers: build/bench/5.4/lmdb_module.so build/bench/5.4/sqlite_module.so build/bench/luajit/sqlite_module.so
	@:

bench-applications:  ## compare whole programs with SQLite and LMDB (ONLY=totals ROUNDS=3)
	@sh tools/setup/check-numbers.sh ROUNDS '$(ROUNDS)'
	@+sh tools/setup/install-deps.sh bench && $(MAKE) $(PARALLEL) built application-peers
	@for lua in '$(LUA54)' '$(LUAJIT)'; do (eval "$$(sh tools/setup/env.sh "$$lua")"; \
	  LUA_PATH="bench/?.lua;$$LUA_PATH" LUA_CPATH="build/bench/$$(sh tools/setup/lua-kind.sh "$$lua")/?.so;$$LUA_CPATH" \
	  "$$lua" bench/applications/init.lua build/bench/data/applications $(or $(ROUNDS),3) '$(ONLY)') || exit 1; \
	  LUA_PATH="bench/?.lua;$${LUA_PATH:-;}" \
	  "$$lua" bench/applications/live.lua build/bench/data/applications $(or $(ROUNDS),3) '$(ONLY)' \
	    $(LAST_COMMIT) '$(CFLAGS)' || exit 1; done

.PHONY: bench-space
bench-space:  ## compare the disk space of a kv and of views with SQLite's (KEYS=50000)
	@sh tools/setup/check-numbers.sh KEYS '$(KEYS)'
	@+sh tools/setup/install-deps.sh bench && $(MAKE) $(PARALLEL) built build/bench/5.4/sqlite_module.so
	@eval "$$(sh tools/setup/env.sh '$(LUA54)')"; \
	  LUA_PATH="bench/?.lua;$$LUA_PATH" LUA_CPATH="build/bench/5.4/?.so;$$LUA_CPATH" \
	  '$(LUA54)' bench/tables/space.lua build/bench/data/space $(or $(KEYS),50000)

.PHONY: bench-transactions
bench-transactions:  ## compare transactions with SQLite and LMDB
	@sh tools/setup/install-deps.sh bench
	@$(MAKE) $(PARALLEL) built
	@mkdir -p build/bench/data
	@eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; LUA_PATH="$${LUA_PATH%;;};bench/?.lua;;" '$(LUAJIT)' bench/tables/transactions.lua
	@eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; '$(LUAJIT)' bench/jobs/exactly_once.lua $(COUNT)

.PHONY: bench-jobs
bench-jobs:  ## compare jobs that keep their state in tables or windows
	@sh tools/setup/install-deps.sh build
	@$(MAKE) $(PARALLEL) built
	@mkdir -p build/bench/data
	@eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; '$(LUAJIT)' bench/jobs/state.lua $(ROUNDS)

.PHONY: bench-queue
bench-queue:  ## compare the work queue with SQLite, and with Redis and beanstalkd if installed
	@sh tools/setup/install-deps.sh bench
	@$(MAKE) $(PARALLEL) built
	@mkdir -p build/bench/data
	@eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; LUA_PATH="$${LUA_PATH%;;};bench/?.lua;;" OTHER_LUA='$(LUA54)' '$(LUAJIT)' bench/queue/init.lua $(ROUNDS)

.PHONY: bench-wakeups
bench-wakeups:  ## measure idle wake-ups and the delay of a tailing reader
	@sh tools/setup/install-deps.sh bench
	@$(MAKE) $(PARALLEL) built
	@eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; \
	  LUA_PATH="spec/?.lua;spec/support/?.lua;$$LUA_PATH" '$(LUAJIT)' bench/wakeups/init.lua

.PHONY: bench-limits
bench-limits:  ## measure how far a writer exceeds retention.bytes and store.max.bytes (SECONDS=10)
	@$(CHECK_NUMBERS)
	@$(MAKE) $(PARALLEL) built
	@mkdir -p build/bench/data; eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; \
	  '$(LUAJIT)' bench/log/limits.lua build/bench/data '$(or $(SECONDS),10)'

.PHONY: bench-flushes
bench-flushes:  ## measure what the syncs of 1,000 busy partitions cost other work (SECONDS=10)
	@$(CHECK_NUMBERS)
	@$(MAKE) $(PARALLEL) built
	@mkdir -p build/bench/data; eval "$$(sh tools/setup/env.sh '$(LUAJIT)')"; \
	  '$(LUAJIT)' bench/log/flushes.lua build/bench/data '$(or $(SECONDS),10)'

.PHONY: bench-changelogs
bench-changelogs:  ## compare the decoders and Debezium's events with lua-cjson
	@sh tools/setup/install-deps.sh build
	@$(MAKE) $(PARALLEL) built
	@for script in bench/formats/decoders.lua bench/formats/changelogs.lua; do \
	  for lua in '$(LUA54)' '$(LUAJIT)'; do (eval "$$(sh tools/setup/env.sh "$$lua")"; \
	    LUA_PATH="spec/?.lua;spec/support/?.lua;$$LUA_PATH" "$$lua" $$script $(COUNT)) || exit 1; done; done

.PHONY: bench-tiering
bench-tiering:  ## move data through a failing S3 server, and compare scans with curl (MB=5120)
	@sh tools/setup/check-numbers.sh MB '$(MB)'
	@sh tools/setup/install-deps.sh
	@$(MAKE) $(PARALLEL) built build/bench/remote_scan
	@eval "$$(sh tools/setup/env.sh '$(LUA)')"; sh tools/test/s3-server.sh run '$(LUA)' bench/tiering/init.lua $(MB)

.PHONY: bench-load
bench-load:  ## compare sediment load with sqlite3, at two sizes (COUNT='100000 1000000')
	@sh tools/setup/install-deps.sh bench
	@$(MAKE) $(PARALLEL) built
	@LUA54='$(LUA54)' LUAJIT='$(LUAJIT)' bench/formats/load.sh $(COUNT)

.PHONY: bench-shipping
bench-shipping:  ## compare on_batch with on_record, and shipping from nginx with access_log
	@$(CHECK_NUMBERS)
	@sh tools/setup/install-deps.sh bench
	@$(MAKE) $(PARALLEL) built
	@for lua in '$(LUA54)' '$(LUAJIT)'; do (eval "$$(sh tools/setup/env.sh "$$lua")"; \
	  LUA_PATH="bench/?.lua;$$LUA_PATH" "$$lua" bench/jobs/batches.lua $(ROUNDS)) || exit 1; done
	@eval "$$(sh tools/setup/env.sh '$(LUA)')"; \
	  LUA_PATH="bench/?.lua;spec/?.lua;spec/support/?.lua;$$LUA_PATH" \
	  '$(LUA)' bench/nginx/shipping.lua $(or $(SECONDS),2) $(ROUNDS)

.PHONY: bench-nginx
bench-nginx:  ## compare ways to log requests in nginx (SECONDS=1 per round)
	@$(CHECK_NUMBERS)
	@sh tools/setup/install-deps.sh bench
	@$(MAKE) $(PARALLEL) built
	@mkdir -p build/bench/data
	@eval "$$(sh tools/setup/env.sh '$(LUA)')"; LUA_PATH="bench/?.lua;spec/?.lua;spec/support/?.lua;$$LUA_PATH" '$(LUA)' bench/nginx/logging.lua $(or $(SECONDS),1) $(ROUNDS)

.PHONY: bench-openresty
bench-openresty:  ## compare background work on NGINX=path with the system's nginx
	@sh tools/setup/install-deps.sh
	@$(MAKE) $(PARALLEL) built
	@eval "$$(sh tools/setup/env.sh '$(LUA)')"; \
	  LUA_PATH="bench/?.lua;spec/?.lua;spec/support/?.lua;$$LUA_PATH" \
	  '$(LUA)' bench/nginx/builds.lua $(ROUNDS)

.PHONY: bench-kafka
bench-kafka:  ## compare appends to and reads from a broker with kcat (COUNT=1000000 ROUNDS=3)
	@sh tools/setup/check-numbers.sh COUNT '$(COUNT)' ROUNDS '$(ROUNDS)'
	@sh tools/setup/install-deps.sh kafka
	@$(MAKE) $(PARALLEL) built
	@bench/kafka/run $(or $(COUNT),1000000) $(or $(ROUNDS),3)
