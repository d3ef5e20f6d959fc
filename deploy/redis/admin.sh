#!/bin/sh
# redis-cli with the nodes' own certificate and user, which manages the cluster and its users, and has no access to keys.
REDISCLI_AUTH="$(cat /run/secrets/redis_node)" exec redis-cli --tls --cacert /run/secrets/ca.crt \
  --cert /run/secrets/tls.pem --key /run/secrets/tls.pem --user node "$@"
