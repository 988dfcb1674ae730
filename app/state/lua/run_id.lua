-- Returns the server's run id, which changes with every restart or failover.
return redis.call('INFO', 'server'):match('run_id:(%x+)')
