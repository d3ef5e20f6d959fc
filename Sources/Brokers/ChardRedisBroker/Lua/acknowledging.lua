-- Deletes held messages, given their receipts, from a store's hash and index and from a lease's hash `held`.
local function delete_held(hash_key, index_key, held_key, ...)
  call('HDEL', hash_key, ...)
  call('ZREM', index_key, ...)
  call('HDEL', held_key, ...)
end
