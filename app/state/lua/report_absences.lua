-- Records that messages are outside their work queues for some time, so that they are not taken for lost.
--
-- ARGV: the steps, then each scan's id and that time in ms.
for i = 2, #ARGV, 2 do
  local position = find_position(ARGV[i])
  if position then
    local task, field = 'task:' .. ARGV[i], due_field(position)
    -- Another worker may have sent a more recent report first.
    redis.call('HSET', task, field, math.max(now_ms() + ARGV[i + 1], redis.call('HGET', task, field) or 0))
  end
end
