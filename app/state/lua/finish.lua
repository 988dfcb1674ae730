-- Stores a step's output, if the caller still holds the lease, and applies its changes to the record.
-- KEYS: record, step, photo. ARGV: fencing number, output, ttl, changes (JSON: a list of objects), '1' to drop the photo.
-- Returns 'stored', 'lost' (another copy has the step), 'failed' or 'gone'.
local task, step, photo = KEYS[1], KEYS[2], KEYS[3]
local fence, output, ttl, changes, drops_photo = ARGV[1], ARGV[2], ARGV[3], cjson.decode(ARGV[4]), ARGV[5] == '1'

local status, progress = unpack(redis.call('HMGET', task, 'status', 'progress'))
if not status then
  return 'gone'
end
if not end_lease(step, fence) then
  return 'lost'
end
-- This is a retry of a call whose response was lost.
if redis.call('HEXISTS', step, 'output') == 1 then
  return 'stored'
end
if status == 'failed' then
  return 'failed'
end
redis.call('HSET', step, 'output', output)
redis.call('EXPIRE', step, ttl)
for _, fields in ipairs(changes) do
  -- During an update, a worker with fewer steps may have reported more progress.
  fields.progress = math.max(fields.progress or 0, tonumber(progress))
  change(task, fields, ttl)
end
if drops_photo then
  redis.call('DEL', photo)
end
return 'stored'
