# Patroni runs PostgreSQL on each of the three nodes, and elects the primary through Consul.
# deploy/add-shard sets CLUSTER for further shards. {{ $cluster := or (env "CLUSTER") "postgres" }}
scope: '{{ $cluster }}'
name: '{{ env "NODE" }}'
log: {level: WARNING}
watchdog: {mode: "off"}

consul:
  url: https://consul-api:8500
  token: '{{ secret "consul_postgres" }}'
  cacert: &ca /run/secrets/ca.crt
  cert: &certificate /run/secrets/tls.pem
  key: *certificate
  checks: []                                    # the loss of one Consul server must not end the primary's session

restapi:
  listen: 0.0.0.0:8008
  connect_address: '{{ env "NODE" }}:8008'
  cafile: *ca
  certfile: *certificate
  keyfile: *certificate
  verify_client: required
  authentication: {username: patroni, password: '{{ secret "patroni_password" }}'}
ctl: {cacert: *ca, certfile: *certificate, keyfile: *certificate}

# Only the first node may create the database. After an upgrade it has the existing data, and an empty node must not win.
# {{ if eq (env "NODE") (print $cluster "1") }}
bootstrap:
  initdb: [encoding: UTF8, data-checksums]
  # Patroni copies these settings to Consul once. Change them later with `patronictl edit-config`.
  dcs:
    ttl: 20                                     # the minimum: a failed primary is replaced after this many seconds
    loop_wait: 2
    retry_timeout: 8
    # A commit waits for one replica, and only that replica can be promoted. Without a replica, commits wait.
    synchronous_mode: true
    synchronous_mode_strict: true
    failsafe_mode: true                         # without Consul, the primary continues while it reaches both replicas
    postgresql: {use_pg_rewind: true}
# {{ end }}

postgresql:
  listen: 0.0.0.0:5432
  connect_address: '{{ env "NODE" }}:5432'
  data_dir: /var/lib/postgresql/data
  pgpass: /tmp/pgpass
  use_unix_socket: true
  use_unix_socket_repl: true
  remove_data_directory_on_rewind_failure: true
  callbacks: {on_start: bash /roles.sh, on_role_change: bash /roles.sh}
  authentication:
    superuser: &node {username: chard, sslmode: verify-full, sslrootcert: *ca, sslcert: *certificate, sslkey: *certificate}
    replication: {<<: *node, username: replicator}
  parameters:
    unix_socket_directories: /var/run/postgresql
    ssl: "on"
    ssl_ca_file: *ca
    ssl_cert_file: *certificate
    ssl_key_file: *certificate
    max_slot_wal_keep_size: 10GB                # a replica that falls further behind needs `patronictl reinit`
    wal_sender_timeout: 10s                     # commits wait this long for a replica that has become unreachable
    wal_retrieve_retry_interval: 500ms          # a promotion can wait this long, and then the other replica's connection
  # Only the nodes' own certificate can replicate or log in as the superuser. Other roles need a certificate and a password.
  pg_ident: ['nodes {{ $cluster }} chard', 'nodes {{ $cluster }} replicator']
  pg_hba:
    - local all all trust
    - local replication all trust
    - hostssl replication replicator all cert map=nodes
    - hostssl all chard all cert map=nodes
    - hostssl all all all scram-sha-256 clientcert=verify-ca
