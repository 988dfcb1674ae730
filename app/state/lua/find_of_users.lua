-- Searches the next batch of keys for those of the given users. It changes nothing.
--
-- ARGV: cursor, key prefix of records, then each user's id and idempotency key prefix.
--
-- Returns {next cursor, their scans' ids, their idempotency keys}.
local records = ARGV[2]
local users, prefixes = {}, {}
for i = 3, #ARGV, 2 do
  users[ARGV[i]], prefixes[ARGV[i + 1]] = true, true
end

local cursor, keys = unpack(redis.call('SCAN', ARGV[1], 'COUNT', 1000))
local scans, idempotency = {}, {}
for _, key in ipairs(keys) do
  if key:sub(1, #records) == records then
    if users[redis.call('HGET', key, 'user')] then
      scans[#scans + 1] = key:sub(#records + 1)
    end
  elseif prefixes[key:match('^[^:]*:[^:]*:')] then
    idempotency[#idempotency + 1] = key
  end
end
return {cursor, scans, idempotency}
