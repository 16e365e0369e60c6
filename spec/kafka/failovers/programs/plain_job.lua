-- A job without state, which prints its records: TOPIC
io.stdout:setvbuf "line"

return {
  topics = { (...) },
  on_record = function(record)
    io.write(("%d %d %s\n"):format(record.partition, record.offset, record.value))
  end,
}
