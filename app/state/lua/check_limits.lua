-- Returns the refusal that a limit would give now, or ''. A retry with a known idempotency key is never refused.
--
-- KEYS: the limits' keys, idempotency key or '-'. ARGV: the limits.
return redis.call('EXISTS', KEYS[3]) == 0 and limit_reached() or ''
