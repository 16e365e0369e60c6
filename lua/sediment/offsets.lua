-- The public name of this module.
return require "sediment.local.offsets"
