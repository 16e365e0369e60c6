# A script written against what release 0.7 added to the command. It runs in an empty directory.
export SEDIMENT_STORE=store
status() { sediment "$@" > output 2>&1; echo "$*: $?"; }

script() {
    cat > shops.lua <<END
return { group = "shops", format = "json", views = {
  visits = { from = "sales", sum = function(s, view) view:emit(s.shop, s.customer, $1) end },
  customers = { from = "visits", sum = function(_, view) view:emit(view:parts()[1], 1) end },
} }
END
}

script 1
status run shops.lua
status put sales s1 '{"shop":"lisbon","customer":"ana","cents":5}'
status put sales s2 '{"shop":"lisbon","customer":"bo"}'
status run shops.lua
sediment dump visits --key-format tuple
sediment dump customers
sediment groups --json | grep -o '"complete":[a-z]*'

# This edit fails on one row, until --from accepts that.
script 's.cents * 2'
status run shops.lua
sediment dump customers
status run shops.lua --from earliest
sediment dump visits --key-format tuple
sediment dump visits.memo --prefix failed/ | cut -f 1
sediment groups --json | grep -o '"failing_rows":[0-9]*'

status run shops.lua --standby
status put reminders ana call --delay 1h
