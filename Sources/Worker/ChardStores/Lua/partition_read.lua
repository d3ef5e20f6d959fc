-- Returns the live members, the owners of the partitions, what each worker serves, the version and the time in
-- microseconds.

-- include: partition_keys

-- include: partition_view

return read_view()
