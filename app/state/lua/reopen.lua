-- Reopens a failed scan by adding it to the outbox again. Stored outputs are kept, so finished steps are skipped.
--
-- Returns 'reopened', 'not failed' (in progress or completed) or 'expired' (the record or photo is gone).
local task, ttl = keys.task, args.ttl

local record = redis.call('HMGET', task, 'status', 'image_url')
if not record[1] then
  return 'expired'
end
if record[1] ~= 'failed' then
  return 'not failed'
end
if not record[2] and redis.call('EXISTS', keys.photo) == 0 then
  return 'expired'
end
for _, step in ipairs(keys.steps) do
  -- The fencing number stays, so that a copy that is still running is not mistaken for a new one.
  redis.call('HDEL', step, 'owner', 'until', unpack(STEP_COUNTS))
  mark_to_pass(step)
  redis.call('EXPIRE', step, ttl)
end
redis.call('HDEL', task, 'error', 'resumptions')
redis.call('HINCRBY', task, 'attempt', 1)
change(task, {status = 'queued', step = 'pending', progress = 0}, ttl)
into_outbox(keys.outbox, args.task_id, 'trace_link', redis.call('HGET', task, 'traceparent'))
return 'reopened'
