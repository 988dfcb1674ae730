-- Records that messages are outside their work queues for some time, so that they are not taken for lost.
for _, absence in ipairs(args.absences) do
  local id, reported_position, seconds = unpack(absence)
  local position = find_position(id)
  -- A message is ahead of its scan if Redis has lost an output. It will not run that step, so the scan needs a new one.
  if position and reported_position <= position then
    local task, field = 'task:' .. id, due_field(position)
    -- Another worker may have sent a more recent report first.
    redis.call('HSET', task, field, math.max(now_ms() + math.floor(seconds * 1000), redis.call('HGET', task, field) or 0))
  end
end
