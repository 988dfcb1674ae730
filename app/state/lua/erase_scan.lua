-- Deletes a scan, and leaves a mark by which workers know to drop its messages.
local task, ttl = keys.task, args.ttl

-- Delete first: a full Redis refuses a script's writes only until one write has succeeded.
redis.call('DEL', unpack(keys.contents))
if is_unfinished(redis.call('HGET', task, 'status')) then
  -- Its event streams end, and no webhook is sent.
  redis.call('HDEL', task, 'callback_url', 'partial_result')
  change(task, {status = 'failed', error = args.error}, ttl)
end
redis.call('DEL', task)
redis.call('SET', keys.mark, 1, 'EX', ttl)
