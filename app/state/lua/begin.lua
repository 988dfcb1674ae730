-- Takes a step's lease and returns the step's input.
--
-- Returns {'gone'}, {'failed'}, {'done'}, {'busy'}, {'suspect'}, {'not its turn'} or {'begun', fencing number,
-- fields of the lease (JSON), {user, image URL, question, language}, photo, output of each earlier step}.
local task, step, ttl = keys.task, keys.step, args.ttl

local status, shown_step, progress, created_at =
  unpack(redis.call('HMGET', task, 'status', 'step', 'progress', 'created_at'))
if not status then
  return {'gone'}
end
if status == 'failed' then
  return {'failed'}
end
local output, owner, fence, expiry = unpack(redis.call('HMGET', step, 'output', 'owner', 'fence', 'until'))
if output then
  if redis.call('HDEL', step, 'to_pass') == 1 then
    redis.call('HSET', task, 'moved_at', now_ms())
  end
  return {'done'}
end
-- The caller's own lease is a leftover that it failed to release: it asks for a step that it is running only after the
-- lease has expired. Such a hung thread counts as a lost worker.
if owner and (owner ~= args.owner or tonumber(expiry) <= now_ms()) then
  if runner(step) then
    return {'busy'}
  end
  redis.call('HINCRBY', step, 'losses', 1)
  redis.call('HDEL', step, 'owner', 'until')
  redis.call('EXPIRE', step, ttl)
end
local counts = {has_input_expired = has_input_expired(created_at)}
for i, count in ipairs(redis.call('HMGET', step, unpack(STEP_COUNTS))) do
  counts[STEP_COUNTS[i]] = tonumber(count or 0)
end
if not take_turn(counts.interruptions) then
  -- Another step may crash the server meanwhile, so an earlier probe no longer counts.
  redis.call('HDEL', step, 'probed')
  return {'not its turn'}
end
local is_suspect = counts.losses >= args.suspicious_losses
if is_suspect and not redis.call('SET', keys.quarantine, args.name, 'NX', 'PX', args.quarantine_ms) then
  return {'suspect'}
end
fence = (fence or 0) + 1
redis.call('HSET', step, 'fence', fence, 'owner', args.owner, 'until', now_ms() + args.lease_ms)
redis.call('EXPIRE', step, ttl)
local is_news = status ~= 'processing' or shown_step ~= args.name
if is_news and args.progress >= tonumber(progress) then
  change(task, {status = 'processing', step = args.name, progress = args.progress}, ttl)
end
local texts = redis.call('HMGET', task, 'user', 'image_url', 'user_input', 'language')
local begun = {'begun', fence, cjson.encode(counts), texts, keys.photo and redis.call('GET', keys.photo) or false}
for _, earlier in ipairs(keys.earlier_steps) do
  begun[#begun + 1] = redis.call('HGET', earlier, 'output')
end
return begun
