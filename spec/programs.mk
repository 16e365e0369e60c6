# Builds the C tests, and the programs that the suites run.

.PHONY: c-tests list-c-tests

KAFKA_TEST_SRC := $(sort $(wildcard spec/c/kafka_*_test.c))
TEST_SRC   := $(filter-out $(if $(HAS_KAFKA),,$(KAFKA_TEST_SRC)),$(sort $(wildcard spec/c/*_test.c)))
HELPER_SRC := $(filter-out %_test.c spec/c/mock.c spec/c/c11_threads.c,$(sort $(wildcard spec/c/*.c)))
TSAN_TESTS ?= $(filter $(TEST_SRC),$(sort $(wildcard spec/c/*thread*_test.c spec/c/log*_test.c) $(KAFKA_TEST_SRC)))
C_TESTS    := $(patsubst spec/c/%.c,$(O)/spec/%,$(if $(filter tsan,$(V)),$(TSAN_TESTS),$(TEST_SRC)))

# ---- C tests: each spec/c/*_test.c is a program; what else is in spec/c/ is linked in where it is used ----

# The tests' own code compiles faster at -O1; the library under test keeps CFLAGS.
$(B)/spec/obj/%.o: spec/c/%.c Makefile spec/programs.mk
	@mkdir -p $(@D)
	$(COMPILE) -O1 -Ispec/c -Ispec -Ispec/support -c -o $@ $<

$(B)/spec/libhelpers.a: $(HELPER_SRC:spec/c/%.c=$(B)/spec/obj/%.o)
	@mkdir -p $(@D)
	@rm -f $@
	$(call show,AR) $(AR) rcs $@ $^

$(O)/spec/%_test: $(B)/spec/obj/%_test.o $(B)/spec/libhelpers.a $(O)/libsediment.a
	@mkdir -p $(@D)
	$(LINK) $(TEST_WRAP) -o $@ $(filter %.o,$^) $(filter %.a,$^) $(LDLIBS)

# Those of csrc/kafka, over the cluster that librdkafka has for tests (spec/c/mock.h).
$(KAFKA_TEST_SRC:spec/c/%.c=$(O)/spec/%): $(O)/spec/%: $(B)/spec/obj/%.o $(B)/spec/obj/mock.o $(if $(filter tsan,$(V)),$(B)/spec/obj/c11_threads.o) $(KAFKA_OBJ) $(O)/mode
	@mkdir -p $(@D)
	$(LINK) $(TEST_WRAP) -o $@ $(filter %.o,$^) $(KAFKA_LIBS) -lpthread -ldl

$(O)/spec/kafka_pipeline_thread_test: TEST_WRAP := -Wl,--wrap=rd_kafka_metadata -Wl,--wrap=rd_kafka_poll -Wl,--wrap=rd_kafka_flush
$(O)/spec/kafka_member_start_test: TEST_WRAP := -Wl,--wrap=rd_kafka_DescribeConsumerGroups
$(O)/spec/kafka_reclaimer_thread_test: TEST_WRAP := -Wl,--wrap=rd_kafka_message_destroy

$(O)/spec/conversion_test $(O)/spec/first_use_test $(O)/spec/power_loss_test $(O)/spec/backup_test $(O)/spec/snapshot_test: $(B)/spec/sim/disk.o $(B)/spec/sim/disk_crash.o

$(O)/spec/flush_wait_thread_test: TEST_WRAP := -Wl,--wrap=pthread_cond_timedwait
$(O)/spec/log_wake_test: TEST_WRAP := -Wl,--wrap=sdm_futex_wake_all
$(O)/spec/sweep_test: TEST_WRAP := -Wl,--wrap=sdm_table_allocate -Wl,--wrap=sdm_table_entry_at
$(O)/spec/flush_waiters_thread_test: TEST_WRAP := -Wl,--wrap=sdm_futex_wait_bits

# ---- crashes on a simulated disk ----

SIM_MAINS := event_keys transactions policies expiry owners tiering tables table_steps checkpoints torture flips errors syscalls
SYSCALLS  := open openat pread pwrite fdatasync fsync ftruncate fallocate fstat fstatat futimens fcntl mmap msync renameat linkat unlinkat mkdirat syscall
SIM_OBJ := $(patsubst spec/sim/%.c,$(B)/spec/sim/%.o,$(filter-out $(SIM_MAINS:%=spec/sim/%.c) spec/sim/lua_history.c,$(sort $(wildcard spec/sim/*.c))))

$(B)/spec/sim/%.o: spec/sim/%.c Makefile spec/programs.mk
	@mkdir -p $(@D)
	$(COMPILE) -Ispec -Ispec/support -c -o $@ $<

$(B)/spec/command.o: spec/support/command.c Makefile spec/programs.mk
	@mkdir -p $(@D)
	$(COMPILE) -Ispec -Ispec/support -c -o $@ $<

$(SIM_MAINS:%=$(O)/%): $(O)/%: $(B)/spec/sim/%.o $(SIM_OBJ) $(B)/spec/command.o $(O)/libsediment.a
	$(LINK) $(SIM_FLAGS) -o $@ $^ $(LDLIBS)

$(O)/transactions: SIM_FLAGS := -Wl,--wrap=getrandom,--wrap=clock_gettime
$(O)/owners: SIM_FLAGS := -Wl,--wrap=getrandom
$(O)/syscalls: SIM_FLAGS := $(SYSCALLS:%=-Wl,--wrap=%)

# ---- a Lua program whose memory is short: build/5.4/memory, build/luajit/memory ----

LIBS_5.4    = $(call pkg_config,--libs,lua5.4 lua-5.4 lua54 lua)
LIBS_luajit = $(call pkg_config,--libs,luajit)

define memory
$(O)/$(1)/memory: spec/memory/memory.c spec/support/command.c $$(LUA_SRC:csrc/%.c=$(B)/$(1)/obj/%.o) $$(CORE_OBJ) $(O)/mode Makefile spec/programs.mk
	@mkdir -p $$(@D)
	$$(COMPILE) -Ispec -Ispec/support $$(CFLAGS_$(1)) -o $$@ $$(filter %.c %.o,$$^) $$(LIBS_$(1)) $$(LDLIBS)
endef
$(eval $(call memory,5.4))
$(eval $(call memory,luajit))

# ---- work queues and views on the simulated disk ----

HISTORY_WRAP := -Wl,--wrap=sdm_store_open_with_mode,--wrap=sdm_store_close,--wrap=getrandom

$(O)/5.4/queue $(O)/5.4/views $(O)/5.4/view_readers $(O)/5.4/view_failures: \
  spec/sim/lua_history.c $(B)/spec/sim/disk.o $(B)/spec/sim/disk_crash.o $(B)/spec/command.o \
  $(LUA_SRC:csrc/%.c=$(B)/5.4/obj/%.o) $(CORE_OBJ) $(O)/mode Makefile spec/programs.mk
	@mkdir -p $(@D)
	$(COMPILE) -Ispec -Ispec/support $(CFLAGS_5.4) $(HISTORY_WRAP) -o $@ $(filter %.c %.o,$^) $(LIBS_5.4) $(LDLIBS)

# ---- an interpreter for modules that are built with a sanitizer: V=asan, V=tsan ----

$(O)/5.4/host: spec/support/host.c $(if $(filter tsan,$(V)),$(B)/spec/obj/c11_threads.o) Makefile spec/programs.mk
	@mkdir -p $(@D)
	$(COMPILE) $(CFLAGS_5.4) -rdynamic -o $@ $(filter %.c %.o,$^) $(LIBS_5.4) -lpthread

.PHONY: hosted
hosted: $(O)/5.4/host $(O)/5.4/sediment/core.so $(if $(HAS_KAFKA),$(O)/5.4/sediment/kafka/core.so) $(if $(HAS_S3),$(O)/5.4/sediment/s3.so)
hosted: $(if $(HAS_REGISTRY),$(O)/5.4/sediment/registry/http.so)

# ---- processes killed at any moment, on real files ----

KILLS_OBJ := $(patsubst spec/kills/%.c,$(B)/spec/kills/%.o,$(sort $(wildcard spec/kills/*.c)))
KILLS_WRAP := -Wl,--wrap=sdm_shared_mutex_lock -Wl,--wrap=sdm_shared_mutex_try -Wl,--wrap=sdm_shared_mutex_wait -Wl,--wrap=sdm_shared_mutex_unlock -Wl,--wrap=sdm_futex_wait \
  -Wl,--wrap=sdm_futex_wait_any

$(B)/spec/kills/%.o: spec/kills/%.c Makefile spec/programs.mk
	@mkdir -p $(@D)
	$(COMPILE) -Ispec -Ispec/support -c -o $@ $<

$(O)/kills: $(KILLS_OBJ) $(B)/spec/command.o $(O)/libsediment.a
	$(LINK) $(KILLS_WRAP) -o $@ $^ $(LDLIBS)

.PHONY: musl-kills
musl-kills:
	@$(MAKE) V=musl build/musl/kills

c-tests: $(C_TESTS)  ## build the C tests (V=asan, V=tsan or V=musl)

list-c-tests:
	@printf '%s\n' $(C_TESTS)
