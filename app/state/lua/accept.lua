-- Takes a scan in: record, photo, outbox entry and idempotency key together, or nothing.
-- KEYS: record, photo, outbox, idempotency key or '-'. ARGV: id, ttl, outbox bound, photo or '', digest, then the
-- record's fields and values. Answers the id of the scan that the request has: an earlier one with its key may have made
-- it.
local task, photo, outbox, idempotency = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local id, ttl, bound, bytes, digest = ARGV[1], ARGV[2], tonumber(ARGV[3]), ARGV[4], ARGV[5]

-- The same call a second time: its first answer was lost on the way.
if redis.call('EXISTS', task) == 1 then
  return id
end
local first, its_digest = (redis.call('GET', idempotency) or ''):match('^(%S+) (%S+)')
-- An API of the release before writes "claim" there while it reads a request.
if first and first ~= 'claim' then
  return its_digest == digest and first or 'key reused'
end
if redis.call('XLEN', outbox) >= bound then
  return 'outbox full'
end
local now = now_ms()
redis.call('HSET', task, 'created_at', now, 'updated_at', now, unpack(ARGV, 6))
redis.call('EXPIRE', task, ttl)
if bytes ~= '' then
  redis.call('SET', photo, bytes, 'EX', ttl)
end
into_outbox(outbox, id, 'traceparent', redis.call('HGET', task, 'traceparent'))
if idempotency ~= '-' then
  redis.call('SET', idempotency, id .. ' ' .. digest, 'EX', ttl)
end
return id
