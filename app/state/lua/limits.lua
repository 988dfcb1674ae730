-- This file is prepended to the scripts that check a user's limits. A limit of 0 is disabled and costs no call.

local DAY_MS = 86400000
local open_scans, day_scans = keys.open_scans, keys.day_scans
local open_max, day_max = args.limits.open_scans, args.limits.scans_per_day

-- A scan's record says whether it is open, so there is no counter to decrement and none that can get stuck.
local function ended_scans()
  local ended = {}
  for _, id in ipairs(redis.call('SMEMBERS', open_scans)) do
    if not is_unfinished(redis.call('HGET', 'task:' .. id, 'status')) then
      ended[#ended + 1] = id
    end
  end
  return ended
end

-- Returns a refusal ('day limit <ms until the next scan>' or 'open limit'), or nil and the ended scans for count_scan
-- to remove. It must not write, because after a script's first write a full Redis allows all others.
local function limit_reached()
  if day_max > 0 then
    local wait_ms = (redis.call('LINDEX', day_scans, day_max - 1) or 0) + DAY_MS - now_ms()
    if wait_ms > 0 then
      return 'day limit ' .. wait_ms
    end
  end
  local room = open_max > 0 and open_max - redis.call('SCARD', open_scans)
  if not room or room > 0 then
    return nil, {}
  end
  local ended = ended_scans()
  if room + #ended <= 0 then
    return 'open limit'
  end
  return nil, ended
end

local function count_scan(id, now, ended)
  if open_max > 0 then
    for _, one in ipairs(ended) do
      redis.call('SREM', open_scans, one)
    end
    redis.call('SADD', open_scans, id)
    redis.call('PEXPIRE', open_scans, DAY_MS)
  end
  if day_max > 0 then
    redis.call('LPUSH', day_scans, now)
    redis.call('LTRIM', day_scans, 0, day_max - 1)
    redis.call('PEXPIRE', day_scans, DAY_MS)
  end
end

