-- Searches the next batch of keys for those of the given users. It changes nothing.
--
-- Returns {next cursor, {{user, scan id, language}, ...}, {{user, idempotency key}, ...}}.
local cursor, found = unpack(redis.call('SCAN', args.cursor, 'COUNT', 1000))
local scans, idempotency = {}, {}
for _, key in ipairs(found) do
  if key:sub(1, #'task:') == 'task:' then
    local user, language = unpack(redis.call('HMGET', key, 'user', 'language'))
    if args.users[user] then
      scans[#scans + 1] = {user, key:sub(#'task:' + 1), language}
    end
  else
    local user = args.users_by_idempotency_prefix[key:match('^[^:]*:[^:]*:')]
    if user then
      idempotency[#idempotency + 1] = {user, key}
    end
  end
end
return {cursor, scans, idempotency}
