-- Adds a scan whose message is lost to the outbox again. Stored outputs are kept, so finished steps are skipped.
--
-- Returns 'resumed', 'moved' (the message may still exist) or 'exhausted' (an unfinished scan has reached the limit).
local task, id = keys.task, args.task_id

local position, since = find_queued(id)
if position ~= args.position or since ~= args.since_ms then
  return 'moved'
end
local status, resumptions = unpack(redis.call('HMGET', task, 'status', 'resumptions'))
-- A completed scan cannot fail instead. Only its reward is repeated, and only until its outputs expire.
if is_unfinished(status) and tonumber(resumptions or 0) >= args.limit then
  return 'exhausted'
end
redis.call('HINCRBY', task, 'resumptions', 1)
redis.call('HSET', task, 'moved_at', now_ms())
for i = 1, #STEPS do
  mark_to_pass(step_key(id, i))
end
into_outbox(keys.outbox, id, 'trace_link', redis.call('HGET', task, 'traceparent'))
return 'resumed'
