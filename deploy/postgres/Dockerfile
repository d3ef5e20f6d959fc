# PostgreSQL with Patroni: docker build -t chard-postgres deploy/postgres
ARG BASE=postgres:15
FROM ${BASE}
RUN apt-get update && apt-get install -y --no-install-recommends python3-consul patroni && rm -rf /var/lib/apt/lists/*
STOPSIGNAL SIGTERM
