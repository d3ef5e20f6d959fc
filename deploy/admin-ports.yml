# Publishes the admin pages, all over HTTPS and with a login. Delete the lines of pages that you do not need.
#
#   docker stack deploy -c swarm-stack.yml -c deploy/admin-ports.yml chard
version: "3.9"

services:
  haproxy:
    ports:
      - "${MONITOR_PORT:-5555}:5555"
      - "${MANAGEMENT_PORT:-15672}:15672"
      - "${STATS_PORT:-8404}:8404"
      - "${CONSUL_PORT:-8500}:8501"
      - "${PROMETHEUS_PORT:-9090}:9090"
      - "${JAEGER_PORT:-16686}:16686"
      - "${GRAFANA_PORT:-3000}:3000"
