# The queues of queues.yaml with Chard's default settings: a prefetch of 64 and a concurrency of 8. See defaults.py.
queues:
  bench-classic: {routing_key: bench-classic, type: classic}
  bench-quorum: {routing_key: bench-quorum, type: quorum}
