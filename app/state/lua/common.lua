-- This file is prepended to every script. A script gets its keys and arguments by name, and binary data as `payload`.
local keys, args = unpack(cjson.decode(ARGV[1]))
local payload = ARGV[2]

local CHANNEL = 'task-changes'
local WEBHOOKS = 'webhooks'

-- An unfinished scan's record outlives its ttl by this time, in which the API fails the scan (app/api/resumer.py).
local GRACE_SECONDS = 600

-- A scan's photo, image URL and question are deleted this long after it was accepted, whatever its ttl. The page promises
-- an hour. The rest of that is for the API's next search, and for the next rewrite of Redis' files.
local INPUT_SECONDS = 3000

local STEP_COUNTS = {'losses', 'retries', 'waits', 'interruptions', 'probed'}

local function is_unfinished(status)
  return status == 'queued' or status == 'processing'
end

local function now_ms()
  local time = redis.call('TIME')
  return time[1] * 1000 + math.floor(time[2] / 1000)
end

local function has_input_expired(created_at)
  return now_ms() >= created_at + INPUT_SECONDS * 1000
end

local function delete_input(task, photo)
  redis.call('DEL', photo)
  redis.call('HDEL', task, 'image_url', 'user_input')
end

local function set_fields(hash, fields)
  local flat = {}
  for name, value in pairs(fields) do
    flat[#flat + 1] = name
    flat[#flat + 1] = value
  end
  redis.call('HSET', hash, unpack(flat))
end

-- Writes fields (a table of names and values) to the record, increments its version and notifies the event hubs. Any
-- change other than a wait clears the field 'waiting'. Results, rewards and errors are already JSON. They are
-- concatenated instead of re-encoded, because cjson turns an empty array into {}. The reward becomes the result's last
-- field.
local function change(task, fields, ttl)
  fields.updated_at = now_ms()
  set_fields(task, fields)
  redis.call('HINCRBY', task, 'version', 1)
  local r = redis.call('HMGET', task, 'id', 'version', 'status', 'step', 'progress', 'partial_result', 'result', 'error',
    'reward', 'waiting', 'callback_url', 'user', 'attempt')
  redis.call('EXPIRE', task, is_unfinished(r[3]) and ttl + GRACE_SECONDS or ttl)
  if r[10] and not fields.waiting then
    redis.call('HDEL', task, 'waiting')
    r[10] = false
  end
  local result = r[7] or 'null'
  if r[7] and r[9] then
    result = string.sub(r[7], 1, -2) .. ',"reward":' .. r[9] .. '}'
  end
  local document = '{"task_id":"' .. r[1] .. '","status":"' .. r[3] .. '","step":"' .. r[4] .. '","progress":' .. r[5]
    .. ',"partial_result":' .. (r[6] or 'null') .. ',"result":' .. result
    .. ',"error":' .. (r[8] or 'null') .. ',"waiting":' .. (r[10] or 'null') .. '}'
  redis.call('PUBLISH', CHANNEL, r[1] .. ' ' .. r[2] .. ' ' .. r[3] .. ' ' .. document)
  if r[11] and (fields.status == 'completed' or fields.status == 'failed') then
    -- A reopened scan ends again, so the attempt is part of the webhook's id.
    redis.call('XADD', WEBHOOKS, '*', 'id', r[1] .. '-' .. r[13], 'task_id', r[1], 'user_id', r[12], 'url', r[11],
      'document', document)
  end
end

-- Returns the process that is running the step, if its lease and its heartbeat are both still valid.
local function runner(step)
  local held = redis.call('HMGET', step, 'owner', 'until')
  if held[1] and tonumber(held[2]) > now_ms() and redis.call('EXISTS', 'worker:' .. held[1]) == 1 then
    return held[1]
  end
  return nil
end

-- Releases the lease with this fencing number, so that a retry need not wait. Returns false if another copy has taken
-- or finished the step, or if Redis has lost the lease.
local function end_lease(step, fence)
  if redis.call('HGET', step, 'fence') ~= fence or redis.call('HEXISTS', step, 'output') == 1 then
    return false
  end
  redis.call('HDEL', step, 'owner', 'until')
  return true
end

-- Marks a finished step that a new message of its scan has to pass, so that positions.lua knows where that message is.
local function mark_to_pass(step)
  if redis.call('HEXISTS', step, 'output') == 1 then
    redis.call('HSET', step, 'to_pass', 1)
  end
end

-- Adds a scan to the outbox. `trace` is a traceparent, or false or nil if there is none. `relation` is 'traceparent' to
-- continue that trace, or 'trace_link' to start a new one that links to it.
local function into_outbox(outbox, id, relation, trace)
  if trace then
    redis.call('XADD', outbox, '*', 'task_id', id, relation, trace)
  else
    redis.call('XADD', outbox, '*', 'task_id', id)
  end
end
