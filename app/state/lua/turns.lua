-- This file is prepended to begin.lua. It separates a step that crashes the model's server from its bystanders.
--
-- Two interrupted steps run together only if their interruptions add up to less than the limit. With a limit of four,
-- second attempts run together, so an ordinary restart delays little. Third attempts run one at a time, and a last
-- attempt runs beside no other interrupted step. Steps that were never interrupted do not wait for any of them.

-- This bounds how many bystanders a second crash leaves to run one at a time.
local TOGETHER_MAX = 32

-- Adds the step to the set `running`, or returns false if it has to wait. A turn ends with its step's lease.
local function take_turn(running, step, interruptions, limit)
  local count = 0
  for _, other in ipairs(redis.call('SMEMBERS', running)) do
    if other == step or not runner(other) then
      redis.call('SREM', running, other)
    elseif interruptions + (redis.call('HGET', other, 'interruptions') or 0) >= limit then
      return false
    else
      count = count + 1
    end
  end
  return count < TOGETHER_MAX and redis.call('SADD', running, step) == 1
end

