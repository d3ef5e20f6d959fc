server = true
ui = true
bootstrap_expect = 3
retry_join = ["tasks.consul"]
retry_interval = "2s"
client_addr = "0.0.0.0"
leave_on_terminate = false
performance { raft_multiplier = 1 }
limits { http_max_conns_per_client = 8000 }         # all connections come from HAProxy
telemetry { prometheus_retention_time = "60s" }

# These are the older names of the TLS and token settings. Consul 1.8 knows no others, and later versions accept them.
ports { http = -1, https = 8500, dns = -1 }
ca_file = "/run/secrets/ca.crt"
cert_file = "/run/secrets/tls.pem"
key_file = "/run/secrets/tls.pem"
verify_incoming = true
verify_outgoing = true
verify_server_hostname = true
enable_agent_tls_for_checks = true                  # Chard's health ports require a client certificate
encrypt = "{{ secret "gossip_key" }}"

# tokens.sh creates the other tokens.
acl {
  enabled = true
  default_policy = "deny"
  down_policy = "extend-cache"
  tokens {
    master = "{{ secret "consul_root" }}"
    agent = "{{ secret "consul_root" }}"
  }
}
