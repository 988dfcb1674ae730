-- Deletes a scan, and leaves a mark by which workers know to drop its messages.
-- KEYS: record, mark, photo, then the steps. ARGV: error (JSON), the mark's ttl.
local task, mark = KEYS[1], KEYS[2]
local failure, ttl = ARGV[1], ARGV[2]

-- Delete first: a full Redis refuses a script's writes only until one write has succeeded.
redis.call('DEL', unpack(KEYS, 3))
if is_unfinished(redis.call('HGET', task, 'status')) then
  -- Its event streams end, and no webhook is sent.
  redis.call('HDEL', task, 'callback_url', 'partial_result')
  change(task, {status = 'failed', error = failure}, ttl)
end
redis.call('DEL', task)
redis.call('SET', mark, 1, 'EX', ttl)
