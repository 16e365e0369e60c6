local fixture = require "tiering.fixture"
local service = require "s3.service"
local support = require "support"

local offsets, requests = fixture.offsets, service.requests

describe("an S3 tier", function()
  if service.missing then return it("runs", function() pending(service.missing) end) end
  setup(service.start)
  teardown(service.stop)
  before_each(function() service.set {} end)
  after_each(support.cleanup)

  local function failure(f, code)
    local report = f.store:maintain()
    assert.equal(code, report.code, report.reason)
    return report.reason
  end

  it("signs key ids, prefixes and listing tokens that need encoding", function()
    local f = service.store():fill(3):maintain()
    assert.equal("0-39", offsets(f.topic))
    assert(f.store:delete_topic "t")
    f:maintain()
    assert.is_true(#requests "continuation%-token=%%2B" > 0)
    assert.same({ 4, 0 }, { #requests "DELETE .*%.log 204", #requests " 403" })
  end)

  it("records the first uploads of a backlog before it continues", function()
    service.store():fill(11):maintain()
    local manifests, logs = requests "PUT .*manifest ", requests "PUT .*%.log "
    assert.equal(12, #logs)
    assert.is_true(manifests[#manifests - 1] > logs[8] and manifests[#manifests - 1] < logs[9])
  end)

  describe("waits", function()
    it("a second before it writes to a throttled key again", function()
      service.set { fault = { on = "PUT .*log$", times = 1, status = 429 } }
      assert.equal("remote local", service.store():maintain():tiers())
      local times = requests "PUT .*%.log "
      assert.is_true(times[2] - times[1] >= 1)
    end)

    it("for a service that accepts one write per second and key", function()
      service.set { limits_writes = true }
      assert.equal("remote local", service.store():maintain():tiers())
    end)

    it("as long as Retry-After says", function()
      local headers = { ["Retry-After"] = 1 }
      service.set { fault = { on = "PUT .*log$", times = 1, status = 503, headers = headers } }
      service.store():maintain()
      local times = requests "PUT .*%.log "
      assert.is_true(times[2] - times[1] >= 1)
    end)

    it("no longer than a minute, and then does not retry", function()
      for _, value in ipairs { 3600, "Fri, 01 Jan 2100 00:00:00 GMT" } do
        local headers = { ["Retry-After"] = value }
        service.set { fault = { on = "PUT .*log$", status = 503, headers = headers } }
        assert.matches("retry after %d+ seconds", failure(service.store(), "unavailable"))
        assert.equal(1, #requests "PUT .*%.log ")
      end
    end)

    it("no longer once the store closes", function()
      local f = service.store()
      f.store:close()
      local headers = { ["Retry-After"] = 60 }
      service.set { fault = { on = ".", times = 1, status = 503, headers = headers } }
      f:reopen { background = true, options = service.options() }
      fixture.eventually(function() return requests " 503"[1] end)
      local began = os.time()
      f.store:close()
      assert.is_true(os.time() - began < 50)
    end)
  end)

  for _, stall in ipairs { "before", "during" } do
    it("retries a request that stalls " .. stall .. " its response", function()
      local f = service.store():maintain()
      support.open(f.path, { options = { ["remote.storage.timeout.ms"] = 500 } })
      service.set { fault = { on = "GET .*log$", times = 1, stall = stall } }
      assert.equal("0-9", offsets(f.topic))
      service.set { fault = { on = "GET .*manifest", times = 1, stall = stall } }
      f:maintain()
      assert.is_true(#requests "GET .*manifest" >= 2)
    end)
  end

  describe("uses a virtual host", function()
    local function virtual_only()
      assert.same({ true, 0 }, { #requests "PUT bucket%.localhost" > 0, #requests "PUT localhost" })
    end

    it("if an option or a variable says so", function()
      local endpoint = service.endpoint "localhost"
      local f = service.store { ["s3.endpoint"] = endpoint, ["s3.addressing.style"] = "virtual" }
      assert.equal("0-9", offsets(f:maintain().topic))
      assert.matches("1 segment uploaded.*status 0", service.command(f:fill(1), service.variables {
        AWS_ENDPOINT_URL = endpoint, AWS_S3_ADDRESSING_STYLE = "virtual" }, "maintain"))
      virtual_only()
      assert.matches("auto, path or virtual", tostring(
        support.raised(service.store, { ["s3.addressing.style"] = "dns" })))
    end)

    it("if the service demands one, unless that is ruled out", function()
      service.set { virtual_hosts_only = true }
      local options = { ["s3.endpoint"] = service.endpoint "localhost" }
      service.store(options):maintain()
      assert.equal(1, #requests " 403")
      options["s3.addressing.style"] = "path"
      assert.matches("addressing.style", failure(service.store(options), "unauthorized"))
    end)
  end)

  for name, quirks in pairs {
    ["rejects checksums"] = { checksums = "rejected" },
    ["omits checksums"] = { checksums = "omitted" },
    ["has neither checksums nor MD5 ETags"] = { checksums = "omitted", opaque_etags = true },
    ["checks nothing"] = { checksums = "omitted", ignores_md5 = true },
  } do
    describe("on a service that " .. name, function()
      local function inject(fault)
        quirks.fault = fault
        service.set(quirks)
      end
      local function uploaded()
        inject(nil)
        return service.store(nil, { local_retention_bytes = -2 }):maintain()
      end

      it("downloads a segment only for verify", function()
        local f = uploaded()
        assert(f.topic:alter { local_retention_bytes = 0 })
        assert.equal("remote local", f:maintain():tiers())
        assert.equal(0, #requests "GET .*/%d+[^/]*%.%a+ 20")
        assert.is_true(#requests " 400" <= 1)
        f = uploaded()
        assert.is_true(f.store:verify().ok)
        assert.is_true(#requests "GET .*%.log 200" > 0)
      end)

      it("does not accept an upload that was corrupted", function()
        inject { on = "PUT .*log$", times = 1, corrupt = true }
        local f = service.store()
        if quirks.ignores_md5 then failure(f, "corrupt") end
        assert.equal("remote local", f:maintain():tiers())
        assert.same({ "0-9", 2 }, { offsets(f.topic), #requests "PUT .*%.log " })
      end)

      it("uploads again what has changed before its eviction", function()
        local f = uploaded()
        inject { on = "HEAD .*log$", times = 1, corrupt = true }
        assert(f.topic:alter { local_retention_bytes = 0 })
        assert.equal("remote local", f:maintain():maintain():tiers())
        assert.same({ "0-9", 1 }, { offsets(f.topic), #requests "PUT .*%.log " })
      end)
    end)
  end

  it("sends no checksum headers if the standard variables turn them off", function()
    service.set { checksums = "rejected" }
    assert.matches("1 segment uploaded.*status 0", service.command(service.store(),
      service.variables { AWS_REQUEST_CHECKSUM_CALCULATION = "when_required",
        AWS_RESPONSE_CHECKSUM_VALIDATION = "WHEN_REQUIRED" }, "maintain"))
    assert.equal(0, #requests " 400")
  end)

  it("warns while its bucket keeps deleted objects", function()
    local f = service.store()
    service.set { versioning = "Enabled" }
    assert.matches("versioned.*status 0", service.command(f, service.variables(), "maintain"))
    assert.matches("versioned", service.command(f, {}, "tier"))
    assert.is_true(f.store:tier().versioned)
    assert.same({}, f.store:verify().problems)
    assert(f.store:backup(support.path()))
    service.set { versioning = "" } -- R2 returns version ids without keeping versions.
    assert.is_nil(f:fill(1):maintain().store:tier().versioned)
    service.set { versioning = "", fault = { on = "versioning", status = 403 } }
    assert.is_true(service.store():maintain().store:tier().versioned)
  end)

  describe("names the cause of a failure:", function()
    it("clock skew", function()
      service.set { clock_offset = 1200 }
      local reason = failure(service.store(), "unauthorized")
      assert.matches("RequestTimeTooSkewed: The difference is too large; clock skew: this "
        .. "machine's clock is 20 minutes behind", reason, 1, true)
      assert.not_matches("credentials", reason)
    end)

    it("the wrong region", function()
      service.set { region = "eu-west-1" }
      assert.matches("is in region eu%-west%-1", failure(service.store(), "unavailable"))
    end)

    it("a full bucket", function()
      for _, fault in ipairs {
        { status = 507, code = "XMinioStorageFull" },
        { status = 400, code = "XMinioAdminBucketQuotaExceeded" },
        { status = 403, code = "QuotaExceeded" },
        { status = 403, code = "AccessDenied", message = "No upload, storage cap exceeded." },
      } do
        fault.on = "PUT .*log$"
        service.set { fault = fault }
        assert.matches(fault.code, failure(service.store(), "disk_full"))
      end
    end)

    it("that of a HEAD request, whose response has no body", function()
      service.set { fault = { on = "(HEAD|GET) .*log$", status = 400, code = "ExpiredToken" } }
      assert.matches("ExpiredToken; renew", failure(service.store(), "unauthorized"))
    end)

    it("the server's message, without secrets or control characters", function()
      local message = ("no\n\t%s for %s"):format(service.SECRET:sub(2, -2), service.KEY)
      service.set { fault = { on = ".", status = 403, code = "AccessDenied", message = message } }
      assert.matches("AccessDenied: no [redacted] for [redacted];",
        failure(service.store(), "unauthorized"), 1, true)
    end)
  end)
end)
