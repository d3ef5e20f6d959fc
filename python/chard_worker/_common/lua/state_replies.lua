-- The scripts that change a document or weights return a status and a version. See `StateReply`.

local DONE = 1
local CONFLICT = 0
local MISSING = -1
local WRONG_DATA = -2
