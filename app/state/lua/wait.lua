-- Releases a step's lease for a retry. With a notice, the retry is delayed and the record shows the notice.
-- KEYS: record, step. ARGV: fencing number, notice (JSON) or '', ttl, wait in ms.
-- Returns 'stored', 'lost' (see end_lease), 'gone' or 'late' (the wait would end after the scan's deadline).
local task, step = KEYS[1], KEYS[2]
local fence, notice, ttl, wait_ms = ARGV[1], ARGV[2], ARGV[3], tonumber(ARGV[4])

local record = redis.call('HMGET', task, 'created_at', 'waiting')
if not record[1] then
  return 'gone'
end
if not end_lease(step, fence) then
  return 'lost'
end
if notice == '' then
  return 'stored'
end
if now_ms() + wait_ms > record[1] + ttl * 1000 then
  return 'late'
end
redis.call('EXPIRE', task, ttl)
if record[2] ~= notice then
  change(task, {waiting = notice}, ttl)
end
return 'stored'
