-- Returns what tells this run of this server from all others.
return redis.call('INFO', 'server'):match('run_id:(%x+)')
