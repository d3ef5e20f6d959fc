-- Replaces a claim if it is the expected one. Returns 1, or else the fields of the stored claim.

-- `claim_swapping.lua` binds the keys and the arguments.

-- include: claim_swapping

if not swap_claim() then
  return claim_reply()
end
return 1
