-- Takes a step's lease and returns the step's input.
--
-- KEYS: record, step, quarantine, photo or '-', interrupted steps, then the earlier steps.
--
-- ARGV: owner, lease in ms, ttl, step name, progress at its start, losses that make it suspect, quarantine in ms,
-- limit of interruptions.
--
-- Returns {'gone'}, {'failed'}, {'done'}, {'busy'}, {'suspect'}, {'not its turn'} or {'begun', fencing number,
-- {losses, retries, waits, interruptions}, {user, image URL, question, language}, photo, output of each earlier step}.
local task, step, quarantine, interrupted = KEYS[1], KEYS[2], KEYS[3], KEYS[5]
local owner, lease_ms, ttl, name, progress = ARGV[1], tonumber(ARGV[2]), ARGV[3], ARGV[4], tonumber(ARGV[5])
local suspicious, quarantine_ms, interruptions_max = tonumber(ARGV[6]), ARGV[7], tonumber(ARGV[8])

local record = redis.call('HMGET', task, 'status', 'step', 'progress', 'user', 'image_url', 'user_input', 'language')
if not record[1] then
  return {'gone'}
end
if record[1] == 'failed' then
  return {'failed'}
end
local output, before, losses, fence, expiry, retries, waits, interruptions =
  unpack(redis.call('HMGET', step, 'output', 'owner', 'losses', 'fence', 'until', 'retries', 'waits', 'interruptions'))
losses, fence = tonumber(losses or 0), (fence or 0) + 1
retries, waits, interruptions = tonumber(retries or 0), tonumber(waits or 0), tonumber(interruptions or 0)
if output then
  if redis.call('HDEL', step, 'to_pass') == 1 then
    redis.call('HSET', task, 'moved_at', now_ms())
  end
  return {'done'}
end
-- The caller's own lease is a leftover that it failed to release: it asks for a step that it is running only after the
-- lease has expired. Such a hung thread counts as a lost worker.
if before and (before ~= owner or tonumber(expiry) <= now_ms()) then
  if runner(step) then
    return {'busy'}
  end
  losses = redis.call('HINCRBY', step, 'losses', 1)
  redis.call('HDEL', step, 'owner', 'until')
  redis.call('EXPIRE', step, ttl)
end
if interruptions > 0 then
  if not take_turn(interrupted, step, interruptions, interruptions_max) then
    return {'not its turn'}
  end
  redis.call('PEXPIRE', interrupted, lease_ms)
end
if losses >= suspicious and not redis.call('SET', quarantine, name, 'NX', 'PX', quarantine_ms) then
  return {'suspect'}
end
redis.call('HSET', step, 'fence', fence, 'owner', owner, 'until', now_ms() + lease_ms)
redis.call('EXPIRE', step, ttl)
local is_news = record[1] ~= 'processing' or record[2] ~= name
if is_news and progress >= tonumber(record[3]) then
  change(task, {status = 'processing', step = name, progress = progress}, ttl)
end
local begun = {'begun', fence, {losses, retries, waits, interruptions}, {unpack(record, 4)}}
begun[5] = redis.call('GET', KEYS[4])
for i = 6, #KEYS do
  begun[i] = redis.call('HGET', KEYS[i], 'output')
end
return begun
