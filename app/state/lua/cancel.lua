-- This file is prepended to fail_scan.lua to cancel a scan. Its KEYS continue with the photo and the erasure's mark.
--
-- Without a picture, a retry of dead letters cannot reopen the scan. The mark makes workers drop its messages, and
-- those of earlier releases know it too.
if is_unfinished(redis.call('HGET', KEYS[1], 'status')) then
  -- Delete first: a full Redis refuses a script's writes only until one write has succeeded.
  redis.call('DEL', KEYS[3])
  redis.call('HDEL', KEYS[1], 'image_url')
  redis.call('SET', KEYS[4], 1, 'EX', 2 * ARGV[3])
end

