extension Migration {
    /// Adds keyed rows, the records of named transactions, and the bookkeeping for an app's own tables.
    ///
    /// Inserting, querying and deleting rows of `agent_data` must not need this migration, so that workers can be
    /// upgraded first.
    static let tenantTables = Migration(
        version: 6,
        name: "tenant tables",
        sql: #"""
            CREATE TABLE chard.keyed_rows (
                tenant_id int NOT NULL DEFAULT chard.tenant(),
                key text COLLATE "C" NOT NULL,
                data jsonb NOT NULL,
                PRIMARY KEY (tenant_id, key)
            );
            CREATE TRIGGER guard BEFORE INSERT OR UPDATE OR DELETE ON chard.keyed_rows
                FOR EACH STATEMENT EXECUTE FUNCTION chard.guard_write();

            -- A named transaction inserts its record first. So the guard covers its writes, and a duplicate waits.
            CREATE TABLE chard.transactions (
                tenant_id int NOT NULL DEFAULT chard.tenant(),
                id text COLLATE "C" NOT NULL,
                result text,
                written_at timestamptz NOT NULL DEFAULT now(),
                PRIMARY KEY (tenant_id, id)
            );
            CREATE INDEX transactions_written ON chard.transactions (written_at);
            CREATE TRIGGER guard BEFORE INSERT ON chard.transactions
                FOR EACH STATEMENT EXECUTE FUNCTION chard.guard_write();

            -- The name of this policy marks the tables that move with their tenants.
            ALTER TABLE chard.keyed_rows ENABLE ROW LEVEL SECURITY;
            ALTER TABLE chard.transactions ENABLE ROW LEVEL SECURITY;
            CREATE POLICY chard_tenant ON chard.keyed_rows USING (tenant_id = chard.tenant());
            CREATE POLICY chard_tenant ON chard.transactions USING (tenant_id = chard.tenant());
            GRANT SELECT, INSERT, UPDATE, DELETE ON chard.keyed_rows, chard.transactions TO chard_tenant;

            CREATE OR REPLACE FUNCTION chard.forget_writes(age interval) RETURNS bigint LANGUAGE sql SECURITY DEFINER
                SET search_path = pg_catalog, pg_temp AS $$
                WITH writes AS (
                    DELETE FROM chard.task_writes
                    WHERE id IN (SELECT id FROM chard.task_writes ORDER BY id LIMIT 10000)
                        AND written_at < now() - age
                    RETURNING 1
                ), transactions AS (
                    DELETE FROM chard.transactions WHERE ctid = ANY (ARRAY(
                        SELECT ctid FROM chard.transactions t WHERE written_at < now() - age
                            AND EXISTS (SELECT FROM chard.range_of(t.tenant_id) WHERE state = 'owned')
                        ORDER BY written_at LIMIT 10000
                    ))
                    RETURNING 1
                ) SELECT greatest((SELECT count(*) FROM writes), (SELECT count(*) FROM transactions)) $$;

            -- The app's SQL files that were applied, and the tables, views and sequences that they created.
            CREATE TABLE chard.app_migrations (
                number int PRIMARY KEY,
                name text NOT NULL,
                checksum text NOT NULL,
                applied_at timestamptz NOT NULL DEFAULT now()
            );
            CREATE TABLE chard.app_relations (relation regclass PRIMARY KEY);

            -- Row-level security holds for the owner of agent_data too, which would hide its rows from those files.
            DO $do$
            BEGIN
                EXECUTE format(
                    $$CREATE POLICY migration ON public.agent_data TO %s
                        USING (current_setting('chard.migrating', true) = 'on')$$,
                    (SELECT relowner::regrole FROM pg_class WHERE oid = 'public.agent_data'::regclass));
            END $do$;

            -- Primary keys that a move must copy again.
            CREATE TABLE chard.row_changes (
                table_name text,
                number bigserial,
                tenant_id int NOT NULL,
                key jsonb NOT NULL,
                PRIMARY KEY (table_name, number)
            );

            -- Logs a changed row of a tenant that is leaving, and rejects one of a tenant that is elsewhere. Its
            -- arguments are the table's name and the columns of its primary key.
            CREATE FUNCTION chard.note_row_change() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
                SET search_path = pg_catalog, pg_temp AS $$
            DECLARE
                changed jsonb;
                tenant int;
                r chard.tenant_ranges;
            BEGIN
                FOR changed IN
                    SELECT DISTINCT (SELECT jsonb_object_agg(name, side -> name) FROM unnest(TG_ARGV[1:]) name)
                    FROM unnest(ARRAY[to_jsonb(OLD), to_jsonb(NEW)]) side WHERE side IS NOT NULL
                LOOP
                    tenant := changed ->> 'tenant_id';
                    -- The switch holds this lock exclusively, so the range is read again after it.
                    PERFORM pg_advisory_xact_lock_shared(1128813127, t.first)
                    FROM chard.range_of(tenant) t WHERE t.move_id IS NOT NULL;
                    IF current_setting('transaction_isolation') <> 'read committed' THEN
                        -- Causes a serialization failure if the snapshot is too old, and keeps no lock.
                        BEGIN
                            PERFORM FROM chard.tenant_ranges t WHERE tenant BETWEEN t.first AND t.last FOR SHARE;
                            RAISE EXCEPTION 'unlock';
                        EXCEPTION WHEN raise_exception THEN NULL;
                        END;
                    END IF;
                    SELECT * INTO r FROM chard.range_of(tenant);
                    IF r.state IN ('moved', 'arriving') THEN
                        PERFORM chard.refuse(tenant, r);
                    ELSIF r.move_id IS NOT NULL THEN
                        INSERT INTO chard.row_changes (table_name, tenant_id, key) VALUES (TG_ARGV[0], tenant, changed);
                    END IF;
                END LOOP;
                RETURN NULL;
            END $$;
            REVOKE ALL ON FUNCTION chard.note_row_change FROM PUBLIC;

            -- A partition needs the generated columns and the checks that users added to agent_data.
            DO $$
            BEGIN
                EXECUTE replace(pg_get_functiondef('chard.make_partition'::regproc),
                    'INCLUDING DEFAULTS)', 'INCLUDING DEFAULTS INCLUDING GENERATED INCLUDING CONSTRAINTS)');
            END $$;
            """#
    )
}
