import ChardPostgres
import ChardSharding

/// Row triggers for the tenants that are leaving a server, arriving on it or gone from it. They apply to every role.
///
/// On the source, they log the key of each changed row in `chard.changes` or `chard.row_changes`. On a server that does
/// not own the tenant, they reject the write. Writes for other tenants do not call the function.
///
/// The first move creates these objects. They are not a migration, because older versions reject a newer schema.
struct MoveWatch: Sendable {
    private static let firstLockMilliseconds = 100
    private static let maxLockMilliseconds = 1_000

    let server: MoveServer

    /// SQL for whether a table has all three triggers. ENABLE TRIGGER does not restore the mode ALWAYS, so this also
    /// reveals triggers that were disabled for a while.
    static func isEnabled(on relation: String) -> String {
        """
        (SELECT count(*) = 3 FROM pg_trigger WHERE tgrelid = \(relation) AND tgenabled = 'A'
            AND tgname IN ('chard_move_insert', 'chard_move_update', 'chard_move_delete'))
        """
    }

    /// Adapts the triggers to `chard.tenant_ranges`. Every write that they did not see has ended when this returns.
    ///
    /// - Parameters:
    ///   - range: The tenants that an error message names.
    ///   - timeout: How long to keep trying for the locks.
    ///   - change: Runs first, in the same transaction, while nobody writes.
    func update(
        for range: TenantRange,
        within timeout: Duration,
        after change: (PostgresConnection) async throws -> Void = { _ in }
    ) async throws {
        let deadline = ContinuousClock.now + timeout
        // Other tenants' writes queue behind the lock request, so each attempt is short.
        var lockMilliseconds = Self.firstLockMilliseconds
        while true {
            do {
                return try await server.transaction { connection in
                    let tables = try await connection.query(TenantTable.catalog).map { try $0.text("name") }
                    try await connection.script(Self.lockTables(tables, timeoutMilliseconds: lockMilliseconds))
                    try await change(connection)
                    try await connection.script(Self.createObjects + Self.createTriggers)
                }
            } catch let error as PostgresError where error.isLockFailure {
                guard ContinuousClock.now < deadline else { throw try await server.lookUpLockError(for: range) }
                try await Task.sleep(for: .milliseconds(2 * lockMilliseconds))
                lockMilliseconds = min(Self.maxLockMilliseconds, 2 * lockMilliseconds)
            }
        }
    }

    /// SQL that locks all watched tables against writes. Its first lock blocks no writes, and waits long enough for
    /// PostgreSQL to cancel an autovacuum.
    private static func lockTables(_ tenantTables: [String], timeoutMilliseconds: Int) -> String {
        let tables = (tenantTables + ["chard.task_writes", "public.agent_data"]).joined(separator: ", ")
        return """
            SET LOCAL idle_in_transaction_session_timeout = '\(TenantMove.fenceSeconds)s';
            SET LOCAL lock_timeout = '3s';
            LOCK TABLE \(tables) IN SHARE UPDATE EXCLUSIVE MODE;
            SET LOCAL lock_timeout = '\(timeoutMilliseconds)ms';
            LOCK TABLE \(tables) IN SHARE ROW EXCLUSIVE MODE
            """
    }

    /// SQL that creates the log of changes, the trigger function and the move's own tables, unless they exist.
    private static let createObjects = """
        DO $do$
        DECLARE
            owner regrole := (SELECT relowner FROM pg_class WHERE oid = 'public.agent_data'::regclass);
        BEGIN
            IF to_regclass('chard.changes') IS NOT NULL THEN
                RETURN;
            END IF;
            -- Keys of agent_data and of chard.task_writes that a move must copy again.
            CREATE TABLE chard.changes (tenant_id int, id bigint, number bigserial, PRIMARY KEY (tenant_id, id, number));
            -- The source's partitions as they were at the switch.
            CREATE TABLE chard.verified_partitions (move_id uuid NOT NULL, stamp text NOT NULL);
            CREATE TABLE chard.move_progress (move_id uuid PRIMARY KEY, progress text NOT NULL);

            CREATE FUNCTION chard.note_change() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
                SET search_path = pg_catalog, pg_temp AS $$
            DECLARE
                tenant int;
                key bigint;
                r chard.tenant_ranges;
            BEGIN
                FOR side IN 1 .. 2 LOOP
                    IF side = 1 THEN
                        tenant := OLD.tenant_id;
                        key := OLD.id;
                    ELSE
                        EXIT WHEN tenant = NEW.tenant_id AND key = NEW.id;
                        tenant := NEW.tenant_id;
                        key := NEW.id;
                    END IF;
                    CONTINUE WHEN tenant IS NULL;
                    -- The switch holds this lock exclusively, so the range is read again after it.
                    PERFORM pg_advisory_xact_lock_shared(\(AdvisoryLock.changes), t.first)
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
                        INSERT INTO chard.changes (tenant_id, id) VALUES (tenant, key);
                    END IF;
                END LOOP;
                RETURN NULL;
            END $$;
            REVOKE ALL ON FUNCTION chard.note_change FROM PUBLIC;
            EXECUTE format('ALTER TABLE chard.changes OWNER TO %1$s;
                ALTER TABLE chard.verified_partitions OWNER TO %1$s;
                ALTER TABLE chard.move_progress OWNER TO %1$s;
                ALTER FUNCTION chard.note_change OWNER TO %1$s', owner);
        END $do$;
        """

    /// SQL that creates or replaces the triggers, so that they fire for the tenants that are moving or have moved.
    private static let createTriggers = """
        DO $do$
        DECLARE
            tenants int8multirange := (
                SELECT coalesce(range_agg(int8range(first, last, '[]')), '{}') FROM chard.tenant_ranges
                WHERE state <> 'owned' OR move_id IS NOT NULL
            );
            in_old text := format('OLD.tenant_id::bigint <@ %L::int8multirange', tenants);
            in_new text := format('NEW.tenant_id::bigint <@ %L::int8multirange', tenants);
            t record;
        BEGIN
            FOR t IN
                SELECT name, event, condition, function FROM (
                    VALUES ('chard.task_writes', 'chard.note_change()'), ('public.agent_data', 'chard.note_change()')
                    UNION ALL
                    SELECT name, format('chard.note_row_change(%L, %s)', name, string_agg(quote_literal(attname), ', '))
                    FROM (\(TenantTable.catalog)) tenant_tables
                        JOIN pg_constraint ON conrelid = relation AND contype = 'p'
                        JOIN pg_attribute ON attrelid = relation AND attnum = ANY (conkey)
                    GROUP BY name
                ) AS tables (name, function), (
                    VALUES ('insert', in_new), ('update', in_old || ' OR ' || in_new), ('delete', in_old)
                ) AS events (event, condition)
                WHERE name <> 'chard.task_writes' OR event = 'insert'
            LOOP
                EXECUTE format($$CREATE OR REPLACE TRIGGER chard_move_%2$s AFTER %2$s ON %1$s FOR EACH ROW
                    WHEN ((%3$s) AND current_setting('chard.mover', true) IS DISTINCT FROM 'on')
                    EXECUTE FUNCTION %4$s;
                    ALTER TABLE %1$s ENABLE ALWAYS TRIGGER chard_move_%2$s$$, t.name, t.event, t.condition, t.function);
            END LOOP;
        END $do$
        """
}
