-- sediment backup: a copy of a store that is in use.
local address = require "sediment.base.address"
local arguments = require "sediment.command.options.arguments"
local errors = require "sediment.base.errors"
local meter = require "sediment.command.terminal.meter"
local stores = require "sediment.command.store.stores"
local text = require "sediment.command.terminal.text"

local backup = { summary = "Back up a store, even while it is in use." }

backup.description = [[
Copies the store to DIR, which must be missing or empty. The backup is itself a store. It contains
every record acknowledged before it began, and is durable when the command exits. On the same file
system, closed segments are hard links. Segments that are only in the remote tier are not copied.]]

function backup.define(command)
  command:argument("DIR", "The backup directory."):target "to"
  arguments.store(command)
end

function backup.execute(given)
  if address.is_cluster(given.to) then return nil, "a backup needs a local directory; " ..
    "`sediment copy` copies topics to a cluster", "usage" end
  errors.must(stores.place(given.to))
  return stores.with(given, { readonly = true }, function(store)
    errors.must(meter.on_terminal(given, store.backup, store, given.to))
    local tier = store:tier()
    if tier then
      text.complain("sediment backup", ("notice: remote segments are not copied; the backup reads them from %s " ..
        "for as long as the original retains them"):format(tier.url))
    end
    return 0
  end)
end

return backup
