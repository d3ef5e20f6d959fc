# Gives each service its Consul policy and token. It is safe to run again, and it replaces a token whose secret has changed.
set -eu
export CONSUL_HTTP_ADDR=https://consul-api:8500

grant() {  # NAME RULES
  consul acl policy create -name "$1" -rules "$2" >/dev/null 2>&1 || consul acl policy update -name "$1" -rules "$2" >/dev/null
  # The accessor ID depends only on the name, so it also identifies a previous token.
  accessor=00000000-0000-0000-0000-$(echo "$1" | sha256sum | cut -c 1-12)
  create "$1" 2>/dev/null || consul acl token read -self -token-file "/run/secrets/consul_$1" >/dev/null 2>&1 ||
    { consul acl token delete -id "$accessor" && create "$1"; }
}
create() { consul acl token create -accessor "$accessor" -secret "$(cat "/run/secrets/consul_$1")" -policy-name "$1" -description "$1" >/dev/null; }
rule() { printf '%s "%s" { policy = "%s" }\n' "$@"; }  # RESOURCE NAME POLICY, any number of times

grant rabbitmq "$(rule service rabbitmq write  node_prefix '' read  key_prefix rabbitmq/ write  session_prefix consul write)"
grant postgres "$(rule key_prefix service/postgres/ write  key_prefix service/postgres- write  session_prefix consul write)"
grant worker "$(rule service chard-worker write  node_prefix '' read  key_prefix chard/ read)"
for name in beat gateway autoscaler; do
  grant $name "$(rule service chard-$name write  node_prefix '' read  key_prefix chard/ read)"
done
grant monitor "$(rule service chard-monitor write  service_prefix '' read  node_prefix '' read  key_prefix chard/ read)"
grant prometheus "$(rule service_prefix '' read  node_prefix '' read  agent_prefix '' read)"
grant admin "$(rule service_prefix chard- write  service_prefix '' read  node_prefix '' read  key_prefix chard/ write)"
# For visitors of Consul's web UI.
grant haproxy "$(rule service_prefix '' read  node_prefix '' read  key_prefix '' read  key_prefix chard/settings/ write)"
