-- Puts back a token of a task's rate limit that was not used. Returns 0.

-- include: rate_ledger

set_next_token_time(next_token_time - interval)
return 0
