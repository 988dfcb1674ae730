-- Releases a step's lease for a retry. With a notice, the retry is delayed and the record shows the notice.
-- KEYS: record, step. ARGV: fencing number, notice (JSON) or '', ttl, wait in ms, then the names and new values of the
-- step's counts. They are not incremented here, because a call is repeated if its response is lost.
-- Returns 'stored', 'lost' (see end_lease), 'gone', 'failed' or 'late' (the wait would end after the scan's deadline).
local task, step = KEYS[1], KEYS[2]
local fence, notice, ttl, wait_ms = ARGV[1], ARGV[2], ARGV[3], tonumber(ARGV[4])

local record = redis.call('HMGET', task, 'created_at', 'waiting', 'status')
if not record[1] then
  return 'gone'
end
if not end_lease(step, fence) then
  return 'lost'
end
if record[3] == 'failed' then
  return 'failed'
end
redis.call('HSET', step, unpack(ARGV, 5))
if notice == '' then
  return 'stored'
end
if now_ms() + wait_ms > record[1] + ttl * 1000 then
  return 'late'
end
if record[2] ~= notice then
  change(task, {waiting = notice}, ttl)
end
return 'stored'
