-- Blocks a token until its expiry and removes expired ones. Without an expiry, it unblocks the token.
-- Returns the version of the change.
local version = redis.call('INCR', keys.version)
if args.expiry then
  redis.call('ZREMRANGEBYSCORE', keys.blocked, '-inf', args.now)
  redis.call('ZADD', keys.blocked, args.expiry, args.token)
else
  redis.call('ZREM', keys.blocked, args.token)
end
return version
