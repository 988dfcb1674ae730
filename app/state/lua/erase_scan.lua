-- Deletes a scan, and leaves a mark by which workers know to drop its messages. It also keeps the latest
-- completion time of the user's erased scans, which a repeated erasure still needs.
local task, ttl = keys.task, args.ttl
local answer = redis.call('HGET', keys.answer, 'output')

-- Delete first: a full Redis refuses a script's writes only until one write has succeeded.
redis.call('DEL', unpack(keys.contents))
if is_unfinished(redis.call('HGET', task, 'status')) then
  -- Its event streams end, and no webhook is sent.
  redis.call('HDEL', task, 'callback_url', 'partial_result')
  change(task, {status = 'failed', error = args.error}, ttl)
end
redis.call('DEL', task)
redis.call('SET', keys.mark, 1, 'EX', ttl)

-- These times are in UTC and ISO 8601, so they compare as text.
local completed_at = answer and cjson.decode(answer).completed_at
if completed_at and completed_at > (redis.call('GET', keys.last_completion) or '') then
  redis.call('SET', keys.last_completion, completed_at, 'EX', ttl)
end
