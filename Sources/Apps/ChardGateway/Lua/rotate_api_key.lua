-- Updates the record of an API key and stores its successor. Returns 1 on success.
--
-- It returns 0 if the old record has changed since it was read, so that a rotation cannot undo a revocation.
local records_key = KEYS[1]
local old_id = ARGV[1]
local expected_record = ARGV[2]
local updated_record = ARGV[3]
local new_id = ARGV[4]
local new_record = ARGV[5]

if redis.call('HGET', records_key, old_id) ~= expected_record then
  return 0
end

redis.call('HSET', records_key, old_id, updated_record, new_id, new_record)
return 1
