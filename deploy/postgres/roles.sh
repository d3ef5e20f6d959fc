# roles.sh EVENT ROLE: Patroni's callback. On a new primary, it creates the database and the roles, and sets their passwords.
case $2 in master | primary) ;; *) exit 0 ;; esac
# Commits cannot wait for a replica here, because replicas need a role first. A failed statement could log a password.
export PGUSER=chard PGDATABASE=postgres PGOPTIONS='-c synchronous_commit=local -c log_min_error_statement=panic -c client_min_messages=warning'
until [ "$(psql -Atc 'SELECT pg_is_in_recovery()')" = f ]; do sleep 1; done
psql -q -v ON_ERROR_STOP=1 <<'SQL' || exit
SELECT format('CREATE ROLE %I NOINHERIT', name)
FROM unnest(ARRAY['replicator', 'admin', 'worker', 'monitor', 'chard_tenant']) name WHERE to_regrole(name) IS NULL \gexec
ALTER ROLE replicator LOGIN REPLICATION;
ALTER ROLE chard PASSWORD NULL;
\set password `cat /run/secrets/postgres_admin`
ALTER ROLE admin LOGIN INHERIT PASSWORD :'password';
\set password `cat /run/secrets/postgres_worker`
ALTER ROLE worker LOGIN PASSWORD :'password';
\set password `cat /run/secrets/postgres_monitor`
ALTER ROLE monitor LOGIN PASSWORD :'password';
GRANT chard_tenant TO admin, worker;
-- A move bypasses the foreign keys and triggers of an app's tables.
GRANT SET ON PARAMETER session_replication_role TO admin;

SELECT 'CREATE DATABASE chard' WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = 'chard') \gexec
ALTER DATABASE chard OWNER TO admin;
\connect chard
-- Workers report the schema version and the size of each partition.
ALTER DEFAULT PRIVILEGES FOR ROLE admin GRANT USAGE ON SCHEMAS TO worker;
ALTER DEFAULT PRIVILEGES FOR ROLE admin GRANT SELECT ON TABLES TO worker;

-- In the stack of release 0.1.0, the superuser owned Chard's tables. REASSIGN OWNED does not work for that role.
SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'chard' AND nspowner = 'chard'::regrole) AS is_old \gset
\if :is_old
  BEGIN;
  SELECT format('ALTER TABLE %s OWNER TO admin', oid::regclass) FROM pg_class
  WHERE relkind IN ('r', 'p', 'v', 'S') AND (relnamespace = 'chard'::regnamespace OR oid = to_regclass('public.agent_data'))
  ORDER BY relkind = 'S' \gexec
  SELECT format('ALTER ROUTINE %s OWNER TO admin', oid::regprocedure) FROM pg_proc WHERE pronamespace = 'chard'::regnamespace \gexec
  SELECT format('ALTER DOMAIN %s OWNER TO admin', oid::regtype) FROM pg_type WHERE typtype = 'd' AND typnamespace = 'chard'::regnamespace \gexec
  ALTER SCHEMA chard OWNER TO admin;
  GRANT USAGE ON SCHEMA chard TO worker;
  GRANT SELECT ON ALL TABLES IN SCHEMA chard TO worker;
  COMMIT;
\endif
SQL

# The monitor shows the shard's layout, but cannot read tenant rows. The `tables` job creates chard.moves last of these.
until [ "$(psql -d chard -Atc "SELECT to_regclass('chard.moves') IS NOT NULL")" = t ]; do sleep 2; done
exec psql -q -d chard -c 'GRANT USAGE ON SCHEMA chard TO monitor;
  GRANT SELECT ON chard.migrations, chard.partitions, chard.server, chard.tenant_ranges, chard.moves TO monitor'
