-- Adds a scan whose message is lost to the outbox again. Stored outputs are kept, so finished steps are skipped.
--
-- KEYS: record, outbox. ARGV: the steps, id, position and time as find_queued has returned them, limit of resumptions.
--
-- Returns 'resumed', 'moved' (the message may still exist) or 'exhausted' (the scan has reached the limit).
local task, outbox = KEYS[1], KEYS[2]
local id, limit = ARGV[2], tonumber(ARGV[5])

local position, since = find_queued(id)
if position ~= tonumber(ARGV[3]) or since ~= tonumber(ARGV[4]) then
  return 'moved'
end
if tonumber(redis.call('HGET', task, 'resumptions') or 0) >= limit then
  -- Workers before 0.6.0 report no waits, so their scans may only seem to be lost. These end when they are overdue.
  local waiting, due = unpack(redis.call('HMGET', task, 'waiting', due_field(position)))
  return waiting and not due and 'moved' or 'exhausted'
end
redis.call('HINCRBY', task, 'resumptions', 1)
redis.call('HSET', task, 'moved_at', now_ms())
for i = 1, #STEPS do
  mark_to_pass(step_key(id, i))
end
into_outbox(outbox, id, 'trace_link', redis.call('HGET', task, 'traceparent'))
return 'resumed'
