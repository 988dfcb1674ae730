-- Releases a step's lease. With a notice, the step waits, and the record shows the notice. `counts` has the new values
-- of the step's counts. They are not incremented here, because a call is repeated if its response is lost.
-- Returns 'stored', 'lost' (see end_lease), 'gone', 'failed' or 'late' (the wait would end after the scan's deadline).
local task, step, notice, ttl = keys.task, keys.step, args.notice, args.ttl

local record = redis.call('HMGET', task, 'created_at', 'waiting', 'status')
if not record[1] then
  return 'gone'
end
if not end_lease(step, args.fence) then
  return 'lost'
end
if record[3] == 'failed' then
  return 'failed'
end
set_fields(step, args.counts)
if not notice then
  return 'stored'
end
if now_ms() + args.seconds * 1000 > record[1] + math.min(ttl, INPUT_SECONDS) * 1000 then
  return 'late'
end
if record[2] ~= notice then
  change(task, {waiting = notice}, ttl)
end
return 'stored'
