-- Deletes an entry's last and pending runs. Returns 1, or 0 if a last run was imported meanwhile.

-- include: entry_write

if has_new_import() then
  return 0
end

redis.call('HDEL', last_runs_key, entry)
redis.call('HDEL', pending_key, entry)
return 1
