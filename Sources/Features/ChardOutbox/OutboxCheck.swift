import CeleryWorker
import ChardAdmin
import ChardPostgres

/// The part of `chard check` for the transactional outbox.
package enum OutboxCheck {
    package typealias Finding = SettingsCheck.Finding

    private static let query = """
        SELECT to_regproc('chard.enqueue_messages') IS NOT NULL, (SELECT count(*) FROM chard.outbox_refused),
          has_table_privilege('chard.outbox', 'DELETE') AND has_table_privilege('chard.outbox_refused', 'INSERT')
        """

    /// Inspects the outbox. Returns no findings if `relay.url` is not set.
    package static func findings(_ configuration: WorkerConfiguration) async -> [Finding] {
        guard let url = configuration.section(RelaySettings.self).url else { return [] }
        let pool = PostgresPool(url, logger: CeleryLogHandler.logger(level: .critical))
        let findings: [Finding]
        do {
            findings = try await inspect(OutboxTable(pool: pool))
        } catch {
            let isMissing = (error as? PostgresError)?.isMissingTable == true
            findings = [Finding(.problem, "outbox", "\(error)" + (isMissing ? "; run chard relay install" : ""))]
        }
        await pool.close()
        return findings
    }

    private static func inspect(_ table: OutboxTable) async throws -> [Finding] {
        let row = try await table.pool.query(query)[0]
        let isUpToDate = try row.bool(0)
        let rejectedCount = try row.int(1)
        let hasPermissions = try row.bool(2)
        guard hasPermissions else {
            return [Finding(.problem, "outbox", "grant DELETE on chard.outbox and INSERT on chard.outbox_refused")]
        }

        let state = try await table.age().map { "the oldest row has waited \(Int($0)) s" } ?? "no rows are waiting"
        var findings = [Finding(.ok, "outbox", "\(table.pool.url.endpoint): \(state)")]
        if !isUpToDate {
            findings.append(
                Finding(.note, "outbox", "it was installed by 0.1.0; run chard relay install to upgrade it")
            )
        }
        if rejectedCount > 0 {
            let advice = "fix their reasons, then run SELECT chard.retry_refused()"
            findings.append(
                Finding(.note, "outbox", "rejected tasks in chard.outbox_refused: \(rejectedCount); \(advice)")
            )
        }
        return findings
    }
}
