-- This file is prepended to the scripts that locate a scan's message.
local STEPS = args.steps

local function step_key(id, position)
  return 'step:' .. id .. ':' .. STEPS[position]
end

local function due_field(position)
  return 'due:' .. (STEPS[position] or 'reward')
end

-- Returns the position in the chain of the task that the scan's message asks for, or nil if the scan needs no message.
-- That is the task after the last finished step, unless a new message has yet to pass an earlier step.
local function find_position(id)
  local status, reward = unpack(redis.call('HMGET', 'task:' .. id, 'status', 'reward'))
  local is_completed = status == 'completed'
  if not status or status == 'failed' or (is_completed and cjson.decode(reward or '{}').status ~= 'pending') then
    return nil
  end
  local position = 1
  for i = 1, #STEPS do
    local step = step_key(id, i)
    if redis.call('HEXISTS', step, 'to_pass') == 1 then
      return i
    elseif redis.call('HEXISTS', step, 'output') == 1 then
      position = i + 1
    elseif is_completed then
      -- A new message would stop at this step, whose output has expired.
      return nil
    end
  end
  return position
end

-- Returns the position of the queue in which the scan's message should be, and since when. Returns nil if it should be
-- in none: a worker has it, or it waits for a retry.
local function find_queued(id)
  local position = find_position(id)
  if not position or (STEPS[position] and runner(step_key(id, position))) then
    return nil
  end
  local times = redis.call('HMGET', 'task:' .. id, 'updated_at', 'moved_at', due_field(position))
  local since = math.max(times[1] or 0, times[2] or 0, times[3] or 0)
  if since > now_ms() then
    return nil
  end
  return position, since
end
