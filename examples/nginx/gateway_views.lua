-- The view of gateway.lua: each API key with the limit of its plan. After an edit, reload nginx.
return { group = "gateway", format = "json", views = {
  access = { from = "api-keys", with = { "plans" }, map = function(key, view)
    local plan = view:get("plans", key.plan)
    return plan and { owner = key.owner, limit = plan.per_minute * 60 }
  end },
} }
