-- Reopens a failed scan by adding it to the outbox again. Stored outputs are kept, so finished steps are skipped.
--
-- KEYS: record, photo, outbox, then the steps. ARGV: id, ttl.
--
-- Returns 'reopened', 'not failed' (in progress or completed) or 'expired' (the record or photo is gone).
local task, photo, outbox = KEYS[1], KEYS[2], KEYS[3]
local id, ttl = ARGV[1], ARGV[2]

local record = redis.call('HMGET', task, 'status', 'image_url')
if not record[1] then
  return 'expired'
end
if record[1] ~= 'failed' then
  return 'not failed'
end
if not record[2] and redis.call('EXISTS', photo) == 0 then
  return 'expired'
end
for i = 4, #KEYS do
  -- The fencing number stays, so that a copy that is still running is not mistaken for a new one.
  redis.call('HDEL', KEYS[i], 'owner', 'until', 'losses', 'retries', 'waits', 'interruptions')
  mark_to_pass(KEYS[i])
  redis.call('EXPIRE', KEYS[i], ttl)
end
redis.call('HDEL', task, 'error', 'resumptions')
redis.call('HINCRBY', task, 'attempt', 1)
-- Its deadline counts from this time.
change(task, {status = 'queued', step = 'pending', progress = 0, created_at = now_ms()}, ttl)
into_outbox(outbox, id, 'trace_link', redis.call('HGET', task, 'traceparent'))
return 'reopened'
