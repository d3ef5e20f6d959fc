import ChardDurableProcesses
import ChardPostgres

/// Selects ended processes to delete with their subprocesses. Those with an unfinished parent are never selected.
package struct HistoryFilter: Sendable {
    /// The minimum time since a process ended.
    package var age: Duration
    package var name: String?
    package var project: String?
    /// The final statuses to select. If there are none, all are selected.
    package var statuses: Set<ProcessState.Status> = []

    package init(olderThan age: Duration) { self.age = age }

    /// Selects the next thousand processes by start time, each with whether it matches.
    ///
    /// - Parameter cursor: The end of the previous page.
    func statement(after cursor: HistoryCursor) -> PostgresStatement {
        var values: [PostgresValue] = [.text(cursor.started), .text(cursor.id), .int(Int(age / .milliseconds(1)))]
        var conditions = [
            "p.ended < clock_timestamp() - $3::bigint * interval '1 ms'",
            "(p.parent IS NULL OR NOT EXISTS (SELECT 1 FROM chard.processes o WHERE o.id = p.parent))",
        ]

        func add(_ condition: String, _ value: PostgresValue?) {
            guard let value else { return }
            values.append(value)
            conditions.append("\(condition) ($\(values.count))")
        }

        add("p.name =", name.map(PostgresValue.text))
        add("p.project =", project.map(PostgresValue.text))
        if !statuses.isEmpty {
            values.append(ArrayText.of(statuses.map(\.rawValue)))
            conditions.append("p.status = ANY ($\(values.count)::text[])")
        }

        let sql = """
            SELECT p.id::text, p.started::text, coalesce(\(conditions.joined(separator: " AND ")), false) FROM (
              SELECT id, started, ended, parent, name, project, status FROM chard.processes
              WHERE (started, id) > ($1::timestamptz, $2::uuid) AND started < clock_timestamp() - $3::bigint * interval '1 ms'
              ORDER BY started, id LIMIT 1000
            ) p ORDER BY p.started, p.id
            """
        return PostgresStatement(sql, values)
    }
}

/// A cursor for a scan of all processes, oldest first.
struct HistoryCursor: Sendable {
    /// The start time of the last process so far, as PostgreSQL writes it.
    var started = "-infinity"
    var id = ProcessID.smallestKey
}
