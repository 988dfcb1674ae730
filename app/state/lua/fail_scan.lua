-- Fails a running scan, either for the holder of a step's lease, or if no message is advancing the scan. With the step
-- '-' and no later steps, it fails the scan in any case.
--
-- KEYS: record, step. ARGV: fencing number or '', error (JSON), ttl, then the names of the later steps.
--
-- Returns 'failed', 'final' (it had already ended), 'lost' (see end_lease), 'passed' (a later step has
-- begun), 'busy' (another copy is running the step) or 'gone'.
local task, step = KEYS[1], KEYS[2]
local fence, failure, ttl = ARGV[1], ARGV[2], ARGV[3]

local record = redis.call('HMGET', task, 'status', 'step')
if not record[1] then
  return 'gone'
end
if fence ~= '' and not end_lease(step, fence) then
  return 'lost'
end
if record[1] == 'failed' or record[1] == 'completed' then
  return 'final'
end
for i = 4, #ARGV do
  if record[2] == ARGV[i] then
    return 'passed'
  end
end
if runner(step) then
  return 'busy'
end
change(task, {status = 'failed', error = failure}, ttl)
return 'failed'
