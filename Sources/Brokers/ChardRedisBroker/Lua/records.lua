-- A *record* is a value in the hash `unacked`: the JSON list of a message, its exchange and its routing key.

-- Returns the keys of the hash and the index that a store's name ends with. See `RedisKeys.store`.
local function store_keys(name)
  local hash, index = string.match(name or '', '%z(.*)%z(.*)$')
  return key_prefix .. (hash or 'unacked'), key_prefix .. (index or 'unacked_index')
end

local function message_of(record)
  return string.match(record, '^%[(.*),"",".*"%]$') or record
end
