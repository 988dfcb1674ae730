-- Stores a step's first output, and applies its changes to the record. The caller need not hold the lease any more.
-- Otherwise, two copies of a step that outlasts its lease would keep taking it from each other.
-- Returns 'stored', 'lost' (another copy has stored its output), 'failed' or 'gone'.
local task, step, fence, output, ttl = keys.task, keys.step, args.fence, args.output, args.ttl

local status, progress = unpack(redis.call('HMGET', task, 'status', 'progress'))
if not status then
  return 'gone'
end
local stored, stored_by = unpack(redis.call('HMGET', step, 'output', 'fence'))
if stored then
  -- After a lost write, two copies can have the same fencing number.
  local is_repeated_call = stored_by == fence and stored == output
  return is_repeated_call and 'stored' or 'lost'
end
redis.call('HDEL', step, 'owner', 'until')
if status == 'failed' then
  return 'failed'
end
redis.call('HSET', step, 'output', output, 'fence', fence)
redis.call('EXPIRE', step, ttl)
for _, fields in ipairs(args.changes) do
  -- During an update, a worker with fewer steps may have reported more progress.
  fields.progress = math.max(fields.progress or 0, tonumber(progress))
  change(task, fields, ttl)
end
if args.drops_input then
  delete_input(task, keys.photo)
end
return 'stored'
