-- Returns the fields of the claim on a unique task's key, as `claim.lua` describes them.

-- `claim.lua` binds the keys.

-- include: claim

return claim_reply()
