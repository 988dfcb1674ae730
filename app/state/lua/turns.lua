-- This file is prepended to begin.lua. It separates a step that crashes the model's server from its bystanders.
--
-- Only a step's last two attempts take turns. The first of them runs in a group, whose size bounds the bystanders that
-- one more crash leaves to run alone. The last runs beside no other step that takes turns. Older scans go first.
local GROUP_MAX = 32

-- A step that waits for a turn asks every few seconds. It loses its place after this time, as when it is cancelled.
local PLACE_MS = 15000

local function is_last_attempt(interruptions)
  return interruptions + 1 >= args.max_interruptions
end

local function has_room(interruptions)
  local count = 0
  for _, other in ipairs(redis.call('SMEMBERS', keys.turns)) do
    if other == keys.step or not runner(other) then
      redis.call('SREM', keys.turns, other)
    elseif is_last_attempt(interruptions) or is_last_attempt(redis.call('HGET', other, 'interruptions') or 0) then
      return false
    else
      count = count + 1
    end
  end
  return count < GROUP_MAX
end

-- Returns false if the step has to wait. A turn ends with its step's lease.
local function take_turn(interruptions)
  if not is_last_attempt(interruptions + 1) then
    return true
  end
  local created_at = tonumber(redis.call('HGET', keys.task, 'created_at'))
  local oldest = tonumber(redis.call('GET', keys.next_turn) or created_at)
  if created_at > oldest then
    return false
  elseif not has_room(interruptions) then
    redis.call('SET', keys.next_turn, created_at, 'PX', PLACE_MS)
    return false
  elseif created_at == oldest then
    redis.call('DEL', keys.next_turn)
  end
  redis.call('SADD', keys.turns, keys.step)
  redis.call('PEXPIRE', keys.turns, args.lease_ms)
  return true
end

