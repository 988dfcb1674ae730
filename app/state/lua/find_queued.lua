-- Searches the next batch of keys for scans whose message should be in a work queue. It changes nothing.
--
-- Returns {next cursor, {{id, position, since}, ...}}.
local cursor, tasks = unpack(redis.call('SCAN', args.cursor, 'MATCH', 'task:*', 'COUNT', 1000))
local queued = {}
for _, key in ipairs(tasks) do
  local id = key:sub(#'task:' + 1)
  local position, since = find_queued(id)
  if position then
    queued[#queued + 1] = {id, position, since}
  end
end
return {cursor, queued}
