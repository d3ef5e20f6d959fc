-- Celery restores an entry of `unacked` a visibility timeout after its score. So the score of a held message is the
-- end of its lease, in seconds.

-- include: server_time

local function held_score()
  return integer_text(server_time().seconds + lease_time / 1000)
end
