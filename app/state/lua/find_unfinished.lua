-- Searches the next batch of keys for unfinished scans, and keeps their records from expiring before the next search.
-- Earlier releases add no grace period, and a running step may outlast it. The same pass deletes the expired input
-- of all scans, because the fields of a record cannot expire on their own.
--
-- Returns {next cursor, {{id, user, ms since its last change, 1 if it waits for the model}, ...}}.
local cursor, tasks = unpack(redis.call('SCAN', args.cursor, 'MATCH', 'task:*', 'COUNT', 1000))
local now, unfinished = now_ms(), {}
for _, task in ipairs(tasks) do
  local status, id, user, updated_at, waiting, created_at =
    unpack(redis.call('HMGET', task, 'status', 'id', 'user', 'updated_at', 'waiting', 'created_at'))
  if created_at and has_input_expired(created_at) then
    delete_input(task, 'photo:' .. id)
  end
  if is_unfinished(status) then
    redis.call('EXPIRE', task, GRACE_SECONDS, 'GT')
    unfinished[#unfinished + 1] = {id, user or '', now - (updated_at or now), waiting and 1 or 0}
  end
end
return {cursor, unfinished}
