"""The sockets to the Swift worker."""
