-- The views of served_application.lua: a join, and a sum over that view.
return { group = "views", format = "json", views = {
  cards = { from = "members", with = { "users" }, map = function(member, view)
    return { team = member.team, name = view:get("users", member.user).name }
  end },
  teams = { from = "cards", sum = function(card, view)
    view:emit(card.team, card.name:match "%d+")
  end },
} }
