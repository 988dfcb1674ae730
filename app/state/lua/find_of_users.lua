-- Searches the next batch of keys for those of the given users. It changes nothing.
--
-- Returns {next cursor, their scans' ids, their idempotency keys}.
local cursor, found = unpack(redis.call('SCAN', args.cursor, 'COUNT', 1000))
local scans, idempotency = {}, {}
for _, key in ipairs(found) do
  if key:sub(1, #'task:') == 'task:' then
    if args.users[redis.call('HGET', key, 'user')] then
      scans[#scans + 1] = key:sub(#'task:' + 1)
    end
  elseif args.idempotency_prefixes[key:match('^[^:]*:[^:]*:')] then
    idempotency[#idempotency + 1] = key
  end
end
return {cursor, scans, idempotency}
