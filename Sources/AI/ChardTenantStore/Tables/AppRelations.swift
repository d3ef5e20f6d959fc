import ChardPostgres

/// The tables, views and sequences that the app's migrations created. Chard leaves all others alone.
enum AppRelations {
    /// A query for these relations. Its columns are `oid`, `relkind`, the quoted `name`, and `tenant`, which is the
    /// attribute number of `tenant_id`.
    static let catalog = """
        SELECT c.oid, c.relkind, c.oid::regclass::text AS name, a.attnum AS tenant
        FROM chard.app_relations r JOIN pg_class c ON c.oid = r.relation
            LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attname = 'tenant_id' AND c.relkind IN ('r', 'p')
        WHERE NOT c.relispartition
        """

    /// Returns the object IDs of all relations, as the parameter for `register(except:on:)`.
    static func existing(on connection: PostgresConnection) async throws -> PostgresValue {
        .text(try await connection.query("SELECT array_agg(oid) FROM pg_class")[0].text(0))
    }

    /// Records the relations that a migration has created, and forgets those that it has dropped.
    static func register(except existing: PostgresValue, on connection: PostgresConnection) async throws {
        _ = try await connection.pipeline([
            "DELETE FROM chard.app_relations WHERE NOT EXISTS (SELECT FROM pg_class WHERE oid = relation)",
            PostgresStatement(
                """
                INSERT INTO chard.app_relations SELECT c.oid FROM pg_class c
                WHERE c.oid NOT IN (SELECT unnest($1::oid[])) AND relkind IN ('r', 'p', 'v', 'S')
                    AND relpersistence <> 't' AND relnamespace <> 'chard'::regnamespace
                    AND pg_has_role(relowner, 'USAGE')
                    AND NOT EXISTS (
                        SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e'
                    )
                ON CONFLICT DO NOTHING
                """,
                [existing]
            ),
            // A migration can adopt an existing table by listing it, which covers its sequences.
            """
            INSERT INTO chard.app_relations SELECT seqrelid FROM pg_sequence JOIN pg_depend ON objid = seqrelid
            WHERE classid = 'pg_class'::regclass AND refclassid = classid
                AND refobjid IN (SELECT relation FROM chard.app_relations)
            ON CONFLICT DO NOTHING
            """,
        ])
    }

    /// SQL that makes a rollback also reset the sequences of tables without tenants, whose IDs must be the same on all
    /// servers.
    static let protectSequences = """
        DO $$
        DECLARE
            item record;
        BEGIN
            FOR item IN
                SELECT seqrelid::regclass AS name, seqincrement FROM pg_sequence JOIN pg_depend ON objid = seqrelid
                WHERE classid = 'pg_class'::regclass AND refclassid = classid
                    AND refobjid IN (SELECT oid FROM (\(catalog)) t WHERE tenant IS NULL)
            LOOP
                EXECUTE format('ALTER SEQUENCE %s INCREMENT BY %s', item.name, item.seqincrement);
            END LOOP;
        END $$
        """

    /// SQL that grants tasks their access and isolates tenants from each other. It alters only the relations that need
    /// it, because that locks a table.
    ///
    /// Row-level security is not forced, so that migrations and moves, which run as the owner, see all rows.
    static let isolate = """
        DO $$
        DECLARE
            item record;
            -- The body of chard.tenant(), which PostgreSQL would parse again for each statement.
            tenant_sql text := $sql$nullif(current_setting('chard.tenant_id', true), '')::int$sql$;
        BEGIN
            FOR item IN
                SELECT t.*, c.relnamespace, c.reloptions, c.relrowsecurity AND NOT c.relforcerowsecurity AS is_secured
                FROM (\(catalog)) t JOIN pg_class c USING (oid)
            LOOP
                IF NOT has_schema_privilege('chard_tenant', item.relnamespace, 'USAGE') THEN
                    EXECUTE format('GRANT USAGE ON SCHEMA %s TO chard_tenant', item.relnamespace::regnamespace);
                END IF;
                IF item.relkind = 'S' THEN
                    EXECUTE format('GRANT USAGE ON SEQUENCE %s TO chard_tenant', item.name);
                ELSIF item.relkind = 'v' THEN
                    -- Without security_invoker, a view shows the rows of all tenants.
                    CONTINUE WHEN current_setting('server_version_num')::int < 150000;
                    IF NOT coalesce('security_invoker=true' = ANY (item.reloptions), false) THEN
                        EXECUTE format('ALTER VIEW %s SET (security_invoker = true)', item.name);
                    END IF;
                    EXECUTE format('GRANT SELECT ON %s TO chard_tenant', item.name);
                ELSIF item.tenant IS NULL THEN
                    EXECUTE format('REVOKE ALL ON %1$s FROM chard_tenant; GRANT SELECT ON %1$s TO chard_tenant',
                        item.name);
                ELSE
                    IF NOT item.is_secured THEN
                        EXECUTE format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY, NO FORCE ROW LEVEL SECURITY',
                            item.name);
                    END IF;
                    IF NOT EXISTS (SELECT FROM pg_policy WHERE polrelid = item.oid AND polname = 'chard_tenant') THEN
                        EXECUTE format('CREATE POLICY chard_tenant ON %s USING (tenant_id = %s)', item.name, tenant_sql);
                    END IF;
                    IF NOT EXISTS (SELECT FROM pg_attrdef WHERE adrelid = item.oid AND adnum = item.tenant) THEN
                        EXECUTE format('ALTER TABLE %s ALTER tenant_id SET DEFAULT %s', item.name, tenant_sql);
                    END IF;
                    EXECUTE format('GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO chard_tenant', item.name);
                END IF;
            END LOOP;
        END $$
        """
}
