-- Returns the refusal that a limit would give now, or ''. A retry with a known idempotency key is never refused.
local is_known = keys.idempotency and redis.call('EXISTS', keys.idempotency) == 1
return not is_known and limit_reached() or ''
