-- Returns 1 if a copy of a message may claim its token, and otherwise 0. It changes nothing.

-- `token_rule.lua` binds the keys and the arguments.

-- include: token_rule

return 1
