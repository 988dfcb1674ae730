-- Blocks a token and removes expired ones, or unblocks a token. Returns the version of the change.
--
-- KEYS: version, blocked tokens. ARGV: token, and to block it also its expiry and the current time.
local version = redis.call('INCR', KEYS[1])
if ARGV[2] then
  redis.call('ZREMRANGEBYSCORE', KEYS[2], '-inf', ARGV[3])
  redis.call('ZADD', KEYS[2], ARGV[2], ARGV[1])
else
  redis.call('ZREM', KEYS[2], ARGV[1])
end
return version
