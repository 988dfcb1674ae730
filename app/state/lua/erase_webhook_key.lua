-- Deletes the key for a user's webhooks, and leaves a mark by which workers know to drop them.

-- Delete first: a full Redis refuses a script's writes only until one write has succeeded.
redis.call('DEL', keys.user)
redis.call('HSET', keys.user, 'erased', 1)
redis.call('EXPIRE', keys.user, args.ttl)
