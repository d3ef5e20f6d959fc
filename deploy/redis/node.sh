# A node of Redis Cluster in Swarm, where its address changes with each start. Its host name starts with the ID of its
# machine and a hyphen, so each node knows where the others run.
MACHINE=$(hostname | cut -d - -f 1)
address=$(getent ahostsv4 "$(hostname)" | awk '{ print $1; exit }')
peers() { getent ahostsv4 tasks.redis | awk '{ print $1 }' | sort -u | grep -vx "$address"; }

# Nodes tell each other of new addresses, unless all have changed at once, or a node is new or has lost its disk. So each
# looks whether all is well, and greets the others if not.
keep_together() {
  while sleep 3; do
    info=$(redis-admin cluster info) nodes=$(redis-admin cluster nodes)
    if ! echo "$info" | grep -q cluster_state:ok || echo "$nodes" | grep -q fail; then
      for peer in $(peers); do redis-admin cluster meet "$peer" 6379; done
    elif echo "$nodes" | grep -qE 'myself,(slave|master.*connected [0-9])'; then
      sleep 7                                        # this node has its role, and each look costs two TLS handshakes
      continue
    fi
    echo "$info" | grep -q slots_assigned:16384 || continue
    primary=$(redis-admin cluster nodes | choose_primary)
    [ -z "$primary" ] || redis-admin cluster replicate "$primary"
  done
}

# For a node without slots: a primary without a replica, on the next machine if there are several. Of such nodes only the
# first chooses, so that each sees what those before it took.
choose_primary() {
  awk -v here="$MACHINE" '
    $3 ~ /fail|handshake|noaddr/ { next }
    $3 ~ /slave/ { replicas[$4]++; next }
    NF > 8 { split($2, at, "[,-]"); machine[$1] = at[2] ""; next }
    first == "" || $1 "" < first { first = $1 ""; is_me = $3 ~ /myself/ }
    END {
      if (is_me) for (id in machine) if (!replicas[id])
        print 2 * (machine[id] == here) + (machine[id] < here), machine[id], id
    }' | sort | awk '{ print $3; exit }'
}

keep_together >/dev/null 2>&1 &
exec docker-entrypoint.sh redis-server /etc/redis.conf --cluster-announce-ip "$address" --cluster-announce-hostname "$(hostname)"
