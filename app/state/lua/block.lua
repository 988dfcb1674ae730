-- Blocks a token, and throws away those that have expired; or unblocks it.
-- KEYS: version, blocked tokens. ARGV: token, then to block it: until when, and the present time.
-- Returns the version of the change.
local version = redis.call('INCR', KEYS[1])
if ARGV[2] then
  redis.call('ZREMRANGEBYSCORE', KEYS[2], '-inf', ARGV[3])
  redis.call('ZADD', KEYS[2], ARGV[2], ARGV[1])
else
  redis.call('ZREM', KEYS[2], ARGV[1])
end
return version
