-- Accepts a scan: stores its record, photo, outbox entry and idempotency key, all or nothing.
--
-- KEYS: the limits' keys, idempotency key or '-', record, photo, outbox.
--
-- ARGV: the limits, id, ttl, outbox limit, photo or '', digest, then the record's fields and values.
--
-- Returns a refusal or the scan's id, which may be that of an earlier request with the same key.
local idempotency, task, photo, outbox = KEYS[3], KEYS[4], KEYS[5], KEYS[6]
local id, ttl, bound, bytes, digest = ARGV[3], ARGV[4], tonumber(ARGV[5]), ARGV[6], ARGV[7]

-- A no-op write, because WAITAOF waits only for changes up to its own connection's last write.
local function rewrite(key)
  redis.call('PEXPIREAT', key, redis.call('PEXPIRETIME', key))
end

-- This is a retry of a call whose response was lost.
if redis.call('EXISTS', task) == 1 then
  rewrite(task)
  return id
end
local first, its_digest = (redis.call('GET', idempotency) or ''):match('^(%S+) (%S+)')
-- An earlier release writes "claim" here while it reads a request.
if first and first ~= 'claim' then
  rewrite(idempotency)
  return its_digest == digest and first or 'key reused'
end
local refusal, ended = limit_reached()
if refusal then
  return refusal
end
if redis.call('XLEN', outbox) >= bound then
  return 'outbox full'
end
local now = now_ms()
redis.call('HSET', task, 'created_at', now, 'updated_at', now, unpack(ARGV, 8))
redis.call('EXPIRE', task, ttl + GRACE_SECONDS)
if bytes ~= '' then
  redis.call('SET', photo, bytes, 'EX', ttl)
end
into_outbox(outbox, id, 'traceparent', redis.call('HGET', task, 'traceparent'))
if idempotency ~= '-' then
  redis.call('SET', idempotency, id .. ' ' .. digest, 'EX', ttl)
end
count_scan(id, now, ended)
return id
