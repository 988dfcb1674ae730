-- Returns the key for a user's webhooks, and keeps it for at least ttl. The payload is the key for a user without one.
--
-- Returns false if the webhook's entry is gone. An erasure deletes the entries and then the key, so a relay that has
-- already read an entry must not create a new key for it.
if #redis.call('XRANGE', keys.webhooks, args.entry_id, args.entry_id) == 0 then
  return false
end
local key = redis.call('HGET', keys.user, 'key')
if not key then
  redis.call('HSET', keys.user, 'key', payload)
end
if redis.call('TTL', keys.user) < args.ttl then
  redis.call('EXPIRE', keys.user, args.ttl + args.spare)
end
return key or payload
