# Forms the Redis Cluster once: three nodes get the slots, on three machines if there are as many. The nodes meet by
# themselves, and the others become replicas (node.sh). Fails, and is tried again, while something is missing; each step can
# be done twice, and changes nothing when there is a cluster.
set -eu
addresses=$(getent ahostsv4 tasks.redis | awk '{ print $1 }' | sort -u)
# A deployment takes minutes to restart all nodes, but starts new clients at once. So running nodes accept a changed password
# now, in addition to the old one.
for address in $addresses; do
  awk '$1 == "user" && $4 ~ /^>/ { print "acl setuser", $2, $4 }' /etc/redis.conf | redis-admin -h "$address" >/dev/null || true
done
for address in $addresses; do
  case $(redis-admin -h "$address" cluster info) in *slots_assigned:16384*) echo "there is a cluster already"; exit 0 ;; esac
done
# Lines of machine, name and address.
nodes=$(redis-admin -h "$address" cluster nodes |
  awk '$3 !~ /fail|handshake|noaddr/ && split($2, at, "[:,-]") == 4 { print at[3], $1, at[1] }' | sort)
count=$(echo "$nodes" | awk 'NF' | wc -l)
[ "$count" -ge 6 ] || { echo "$count of 6 nodes have met"; exit 1; }
# The first node of each machine, then the second of each.
set -- $(echo "$nodes" | awk '{ print seen[$1]++, $0 }' | sort | awk '{ print $4 }')
redis-admin -h "$1" cluster addslotsrange 0 5460
redis-admin -h "$2" cluster addslotsrange 5461 10922
redis-admin -h "$3" cluster addslotsrange 10923 16383
sleep 3
redis-admin -h "$1" cluster info | grep slots_assigned:16384
