-- Returns {the key for a user's webhooks, whether the user was erased}.
--
-- This is a script because a script's result waits for the replicas. A former primary may still have an erased key.
return redis.call('HMGET', keys.user, 'key', 'erased')
