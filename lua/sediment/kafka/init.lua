-- The public name of this module.
return require "sediment.api.cluster"
