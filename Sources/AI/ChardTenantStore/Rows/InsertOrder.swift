import ChardPostgres

/// Keeps a page of a query from passing over rows that are not committed yet. IDs are assigned before the commit, so a
/// reader that continues after the last ID would never see such rows.
///
/// Each insert locks the ID of its record, which is below those of its rows. A query takes the tenant's last visible
/// ID, waits for the inserts that began below it, and reads no further. Writers never wait for each other for this.
enum InsertOrder {
    /// SQL for the condition that limits a query to the IDs that `settle` has waited for.
    static let isSettled = "id <= current_setting('chard.last_id')::bigint"

    /// SQL that an insert evaluates for its record before it adds rows. It takes the lock that readers wait for.
    static let announce = "pg_advisory_xact_lock(id # \(AdvisoryLock.inserts))"

    /// The statement that makes a tenant's inserts commit one at a time. A shard with replicas needs it, because a
    /// replica cannot see the locks.
    static func takeTurn(_ tenant: Int) -> PostgresStatement {
        PostgresStatement("SELECT pg_advisory_xact_lock(\(AdvisoryLock.insertTurns), $1)", [.int(tenant)])
    }

    /// The statements that record the tenant's last visible ID, and wait for earlier inserts. They must run before the
    /// query, in its transaction.
    static func settle(_ tenant: Int) -> [PostgresStatement] {
        let recordLastID = """
            SELECT set_config('chard.last_id', coalesce(max(id), \(Int64.min))::text, true)
            FROM public.agent_data WHERE tenant_id = $1
            """
        return [PostgresStatement(recordLastID, [.int(tenant)]), PostgresStatement(waitForInserts, [.int(tenant)])]
    }

    /// SQL that waits for the oldest lock of each of the tenant's running inserts. It reads `pg_locks` only while the
    /// tenant has a writer.
    private static let waitForInserts = """
        SELECT CASE WHEN pg_try_advisory_lock(\(AdvisoryLock.writers), $1)
            THEN pg_advisory_unlock(\(AdvisoryLock.writers), $1)::int
            ELSE (
                SELECT count(pg_advisory_xact_lock_shared(id # \(AdvisoryLock.inserts))) FROM (
                    SELECT min((classid::bigint << 32 | objid::bigint) # \(AdvisoryLock.inserts))
                        FILTER (WHERE objsubid = 1) AS id
                    FROM pg_locks WHERE locktype = 'advisory' GROUP BY virtualtransaction
                    HAVING bool_or(objsubid = 2 AND classid = \(AdvisoryLock.writers) AND objid::bigint = $1)
                ) inserts WHERE id >= 0 AND \(isSettled)
            ) END
        """
}
