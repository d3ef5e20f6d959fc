-- The keys that all scripts of the partition table have. `PartitionTable` describes them.

local members_key = KEYS[1]
local owners_key = KEYS[2]
local serving_key = KEYS[3]
local version_key = KEYS[4]
