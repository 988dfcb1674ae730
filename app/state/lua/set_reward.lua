-- Stores a scan's reward, unless it is unchanged or the record is gone. Returns whether it did.
local status, reward = unpack(redis.call('HMGET', keys.task, 'status', 'reward'))
if not status or reward == args.reward then
  return false
end
change(keys.task, {reward = args.reward}, args.ttl)
return true
