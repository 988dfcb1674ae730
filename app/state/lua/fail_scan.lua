-- Fails a running scan, either for the holder of the lease `fence`, or if no message is advancing the scan.
--
-- Returns 'failed', 'final' (it had already ended), 'lost' (see end_lease), 'passed' (a later step has
-- begun), 'busy' (another copy is running the step) or 'gone'.
local task, step = keys.task, keys.step

local record = redis.call('HMGET', task, 'status', 'step')
if not record[1] then
  return 'gone'
end
if args.fence and not end_lease(step, args.fence) then
  return 'lost'
end
if record[1] == 'failed' or record[1] == 'completed' then
  return 'final'
end
for _, later in ipairs(args.later or {}) do
  if record[2] == later then
    return 'passed'
  end
end
if runner(step) then
  return 'busy'
end
change(task, {status = 'failed', error = args.error}, args.ttl)
return 'failed'
