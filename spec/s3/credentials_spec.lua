local disk = require "disk"
local service = require "s3.service"
local support = require "support"

local USERS = {
  ["first-key"] = { secret = "first#secret", token = "first-token-0123456789==" },
  ["other-key"] = { secret = "other#secret" },
}

local function section(title, id)
  local user = USERS[id]
  return ("[%s]\naws_access_key_id = %s\naws_secret_access_key=%s\n%s"):format(
    title, id, user.secret, user.token and "aws_session_token = " .. user.token .. "\n" or "")
end

describe("S3 credentials", function()
  if service.missing then return it("runs", function() pending(service.missing) end) end
  setup(service.start)
  teardown(service.stop)
  after_each(support.cleanup)

  local function only(id, quirks)
    quirks = quirks or {}
    quirks.users = { [id] = USERS[id] }
    service.set(quirks)
  end

  local function without_keys(options)
    options["s3.access.key.id"], options["s3.secret.access.key"] = false, false
    return options
  end

  -- Returns a store whose HOME has these files.
  local function with_files(credentials, config)
    local f = service.store()
    local directory = f.path:match ".*/" .. ".aws"
    assert.equal(0, disk.run("mkdir " .. directory))
    disk.write(directory .. "/credentials", credentials)
    disk.write(directory .. "/config", config or "")
    return f
  end

  local function maintain(f, variables)
    variables.AWS_ENDPOINT_URL = variables.AWS_ENDPOINT_URL or service.endpoint()
    return service.command(f:fill(1), variables, "maintain")
  end

  it("come from the default profile, or from the one that is named", function()
    local f = with_files("\239\187\191; a comment\r\n" .. section("default", "first-key")
      .. section(" work ", "other-key"):gsub("\n", " # a comment\r\n"):gsub("aws_acc", "AWS_ACC"))
    only "first-key"
    assert.matches("status 0", maintain(f, {}))
    only "other-key"
    assert.matches("status 0", maintain(f, { AWS_PROFILE = "work" }))
    assert.matches("no credentials.*profile 'play' in .*/.aws/credentials",
      maintain(f, { AWS_PROFILE = "play" }))
  end)

  it("bring their profile's region, endpoint and addressing style", function()
    local config = "[profile work]\ns3 =\n  addressing_style = virtual\n  region = nested\n"
      .. "region = eu-west-1\nendpoint_url = " .. service.endpoint "localhost" .. "\n"
    local f = with_files(section("work", "first-key"), config)
    only("first-key", { region = "eu-west-1" })
    assert.matches("status 0", service.command(f, { AWS_PROFILE = "work" }, "maintain"))
    assert.equal(0, #service.requests "^%u+ localhost")
  end)

  it("in variables take neither token nor region from the profile", function()
    local f = with_files(section("default", "first-key"), "[default]\nregion = eu-west-1\n")
    only "other-key"
    assert.matches("status 0",
      maintain(f, { AWS_ACCESS_KEY_ID = "other-key", AWS_SECRET_ACCESS_KEY = "other#secret" }))
    assert.matches("the environment have no secret access key",
      maintain(f, { AWS_ACCESS_KEY_ID = "first-key" }))
  end)

  it("in a file take no token from the environment or the config file", function()
    local f = with_files("", section("default", "first-key"))
    disk.write(f.path .. ".keys", section("default", "other-key"))
    only "other-key"
    assert.matches("status 0",
      maintain(f, { AWS_SHARED_CREDENTIALS_FILE = f.path .. ".keys", AWS_SESSION_TOKEN = "stale" }))
  end)

  it("are not obtained by running a program or assuming a role", function()
    local f = with_files("", "[default]\nrole_arn = arn:aws:iam::1:role/r\n")
    assert.matches("uses role_arn, which is not supported", maintain(f, {}))
  end)

  it("are read again when their file changes", function()
    local path = support.foreign() .. "credentials"
    local f = service.store(without_keys { ["s3.credentials.file"] = path, ["s3.profile"] = "p" })
    for _, id in ipairs { "first-key", "other-key", "first-key" } do
      disk.write(path, section("p", id))
      only(id)
      f:fill(1):maintain()
      assert.equal(0, #service.requests " 40[03]")
    end
  end)

  it("are replaced as a whole by another open", function()
    local path = support.foreign() .. "credentials"
    disk.write(path, section("p", "other-key"))
    local first = { ["s3.access.key.id"] = "first-key", ["s3.secret.access.key"] = "first#secret",
      ["s3.session.token"] = USERS["first-key"].token }
    local f = service.store(first)
    local function use(id, options)
      only(id)
      support.open(f.path, { options = service.options(options) })
      return f:fill(1).store:maintain().reason
    end
    assert.is_nil(use("other-key",
      { ["s3.access.key.id"] = "other-key", ["s3.secret.access.key"] = "other#secret" }))
    assert.matches("no secret access key",
      use("first-key", { ["s3.access.key.id"] = "first-key", ["s3.secret.access.key"] = false }))
    assert.is_nil(use("first-key", first))
    assert.is_nil(use("first-key", without_keys {}))
    assert.is_nil(
      use("other-key", without_keys { ["s3.credentials.file"] = path, ["s3.profile"] = "p" }))
  end)

  it("in the options are also used to check a new location", function()
    service.set {}
    local f = service.store():maintain()
    f.store:close()
    local options = service.options { url = "s3://bucket/elsewhere" }
    local _, message = require("sediment").open(f.path, { background = false, options = options })
    assert.matches("has no sediment.tier", message, 1, true)
    assert.equal(1, #service.requests "GET .*/elsewhere/sediment.tier 404")
  end)

  it("stay out of a message that quotes a part of them", function()
    only "other-key"
    local reason = service.store { ["s3.access.key.id"] = "other-key",
      ["s3.session.token"] = "hidden-token-0123456789" }.store:maintain().reason
    assert.matches("InvalidToken: The token [redacted]", reason, 1, true)
    assert.not_matches("hidden", reason)
  end)
end)
