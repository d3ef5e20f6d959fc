global: {scrape_interval: 15s}

# Targets are scraped by address, so each job names the certificate that it expects.
scrape_configs:
  # Every process of Chard registers with Consul, by the address at which it answers /metrics.
  - job_name: chard
    scheme: https
    tls_config:
      <<: &tls {ca_file: /run/secrets/ca.crt, cert_file: /run/secrets/tls.pem, key_file: /run/secrets/tls.pem}
      server_name: chard
    consul_sd_configs:
      - &consul
        server: consul-api:8500
        scheme: https
        token: '{{ secret "consul_prometheus" }}'
        tls_config: &consul-tls {<<: *tls, server_name: consul}
    relabel_configs:
      - {source_labels: [__meta_consul_service], regex: "chard-.+", action: keep}
      - {source_labels: [__meta_consul_service], target_label: service}
      - {source_labels: [__meta_consul_service_metadata_name], target_label: instance}
      - {source_labels: [instance], regex: "([^@]+)@.+", target_label: part}        # inference@1-k3x9: inference
  - job_name: rabbitmq
    scheme: https
    tls_config: {<<: *tls, server_name: rabbitmq}
    consul_sd_configs: [{<<: *consul, services: [rabbitmq]}]
    relabel_configs:
      - {source_labels: [__meta_consul_service_address], target_label: __address__, replacement: "$1:15691"}
      - {source_labels: [__meta_consul_service_address], target_label: instance}
  - job_name: consul
    scheme: https
    tls_config: *consul-tls
    bearer_token_file: /run/secrets/consul_prometheus
    metrics_path: /v1/agent/metrics
    params: {format: [prometheus]}
    dns_sd_configs: [{names: [tasks.consul], type: A, port: 8500}]
  - job_name: haproxy
    scheme: https
    tls_config: {<<: *tls, server_name: haproxy}
    dns_sd_configs: [{names: [tasks.haproxy], type: A, port: 8405}]
  - job_name: prometheus
    scheme: https
    tls_config: {<<: *tls, server_name: prometheus}
    static_configs: [{targets: ["localhost:9090"]}]
