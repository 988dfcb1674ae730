-- Accepts a scan: stores its record, photo, outbox entry and idempotency key, all or nothing.
-- The payload is the photo, or empty.
-- Returns a refusal or the scan's id, which may be that of an earlier request with the same key.
local task, idempotency, record, id, ttl = keys.task, keys.idempotency, args.record, args.record.id, args.ttl

-- This is a retry of a call whose response was lost.
if redis.call('EXISTS', task) == 1 then
  return id
end
local first, its_digest = (idempotency and redis.call('GET', idempotency) or ''):match('^(%S+) (%S+)')
if first then
  return its_digest == args.digest and first or 'key reused'
end
local refusal, ended = limit_reached()
if refusal then
  return refusal
end
if redis.call('XLEN', keys.outbox) >= args.outbox_max then
  return 'outbox full'
end
-- An accepted scan always gets its webhook, so this is the only bound on the webhooks that wait for the broker.
if record.callback_url and redis.call('XLEN', WEBHOOKS) >= args.outbox_max then
  return 'outbox full'
end
local now = now_ms()
record.created_at, record.updated_at = now, now
set_fields(task, record)
redis.call('EXPIRE', task, ttl + GRACE_SECONDS)
if payload ~= '' then
  redis.call('SET', keys.photo, payload, 'EX', math.min(ttl, INPUT_SECONDS))
end
into_outbox(keys.outbox, id, 'traceparent', record.traceparent)
if idempotency then
  redis.call('SET', idempotency, id .. ' ' .. args.digest, 'EX', ttl)
end
count_scan(id, now, ended)
return id
