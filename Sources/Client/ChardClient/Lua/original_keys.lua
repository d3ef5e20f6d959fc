-- An *original* is a task whose result dropped duplicates are waiting for. These are the keys that the scripts of a
-- queue's originals have in common.

-- A sorted set of the originals, by the time of the next check for their result.
local originals_key = KEYS[1]
-- A hash of the time at which each original is overdue.
local deadlines_key = KEYS[2]

-- An original is overdue after this many seconds without a result. The same as `FollowedTask.resultTimeout`.
local RESULT_TIMEOUT_SECONDS = 518400
