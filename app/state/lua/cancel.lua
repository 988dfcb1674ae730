-- Fails an unfinished scan, even while a step is running. Returns whether it did.
--
-- Without a picture, the scan cannot be reopened. The erasure's mark makes workers drop its messages, and those of
-- earlier releases know it too.
if not is_unfinished(redis.call('HGET', keys.task, 'status')) then
  return false
end
-- Delete first: a full Redis refuses a script's writes only until one write has succeeded.
delete_input(keys.task, keys.photo)
redis.call('SET', keys.mark, 1, 'EX', 2 * args.ttl)
change(keys.task, {status = 'failed', error = args.error}, args.ttl)
return true
