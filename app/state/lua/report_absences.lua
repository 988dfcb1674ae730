-- Records that messages are outside their work queues for some time, so that they are not taken for lost.
for id, seconds in pairs(args.seconds_by_scan) do
  local position = find_position(id)
  if position then
    local task, field = 'task:' .. id, due_field(position)
    -- Another worker may have sent a more recent report first.
    redis.call('HSET', task, field, math.max(now_ms() + math.floor(seconds * 1000), redis.call('HGET', task, field) or 0))
  end
end
