-- Faults that MinIO does not produce, injected by nginx as a proxy on other loopback addresses.
local disk = require "disk"
local fixture = require "tiering.fixture"
local server = require "nginx.server"
local support = require "support"

if not fixture.on_s3 then return end

local offsets, raised = fixture.offsets, support.raised
local PORT = os.getenv("AWS_ENDPOINT_URL"):match "%d+$"

local PROXY = ([[server {
  listen 127.0.0.2:PORT;
  listen 127.0.0.3:PORT ssl;
  ssl_certificate KEYS/cert.pem;
  ssl_certificate_key KEYS/key.pem;
  client_max_body_size 0;
  location / {
    access_by_lua_block {
      local is_log, first = ngx.var.uri:find "%.log$", (ngx.var.http_range or ""):match "%d+"
      if fault == "portal" then return ngx.say "Please sign in" end
      if fault == "drop" and is_log and ngx.req.get_method() == "PUT" then return ngx.exit(200) end
      if fault == "short" and is_log and first then
        ngx.req.set_header("Range", ("bytes=%d-%d"):format(first, first + 99))
      end
      requests = requests + 1
      if fault == "throttle" and requests % 3 > 0 then return ngx.exit(503) end
    }
    body_filter_by_lua_block {
      ngx.ctx.sent = (ngx.ctx.sent or 0) + #ngx.arg[1]
      if fault == "cut" and ngx.ctx.sent > 100000 then return ngx.ERROR end
    }
    proxy_buffering off;
    proxy_set_header Host $http_host;
    proxy_pass http://127.0.0.1:PORT;
  }
}]]):gsub("PORT", PORT)

describe("S3 behind a gateway", function()
  if server.missing then return it("runs", function() pending(server.missing) end) end
  local nginx, keys

  local function new(endpoint, bundle)
    return fixture.new(nil, { options = {
      ["remote.storage.s3.endpoint"] = (endpoint or "http://127.0.0.2:") .. PORT,
      ["remote.storage.s3.ca.bundle"] = bundle,
    } })
  end
  local function inject(fault) nginx:get("/?" .. fault) end

  before_each(function()
    keys = support.foreign()
    fixture.sh("cd " .. keys .. [[ && openssl req -x509 -newkey ec -nodes -subj /CN=test \
      -pkeyopt ec_paramgen_curve:prime256v1 -addext subjectAltName=IP:127.0.0.3 \
      -keyout key.pem -out cert.pem 2> /dev/null]])
    nginx = server.start {
      workers = 1,
      init_worker = "requests = 0",
      http = PROXY:gsub("KEYS", keys),
      server = "location / { content_by_lua_block { package.loaded._G.fault = ngx.var.args } }",
    }
  end)

  after_each(function()
    nginx:stop()
    fixture.cleanup()
  end)

  it("retries throttled requests", function()
    inject "throttle"
    assert.equal("0-9", offsets(new():fill(1):maintain().topic))
  end)

  it("resumes a download for as long as it advances", function()
    local f = new():fill(1, 200000):maintain()
    inject "cut"
    assert.equal("0-9", offsets(f.topic))
  end)

  for _, fault in ipairs { "portal", "short" } do
    it("does not take a " .. fault .. " response for a corrupt object", function()
      local f = new():fill(1, 1000):maintain()
      inject(fault)
      assert.equal("unavailable", raised(offsets, f.topic, { on_corrupt = "skip" }).code)
      inject "none"
      assert.equal("0-9", offsets(f.topic))
    end)
  end

  it("keeps a segment whose upload was acknowledged but not stored", function()
    local f = new():fill(1)
    inject "drop"
    assert.same({ "corrupt", "local local" }, { f.store:maintain().code, f:tiers() })
    inject "none"
    assert.equal("remote local", f:maintain():tiers())
  end)

  it("verifies the server's certificate", function()
    assert.matches("certificate", new("https://127.0.0.3:").store:maintain().reason)
  end)

  it("lets a process exit while readahead is in flight over TLS", function()
    local f = new("https://127.0.0.3:", keys .. "cert.pem"):fill(1, 900000):maintain()
    disk.write(keys .. "read.lua", [[
      for _ in require("sediment").open(arg[1], { readonly = true }):topic("t"):records() do
        os.exit(0)
      end]])
    fixture.sh(("for i in $(seq 20); do AWS_ENDPOINT_URL=https://127.0.0.3:%s "
      .. "AWS_CA_BUNDLE=%scert.pem $SEDIMENT_LUA %sread.lua %s || exit; done")
      :format(PORT, keys, keys, f.path))
  end)
end)
