import ChardDurableProcesses
import ChardPostgres

/// Which processes are cleared away with their parts. Those that are not over, or are a part of one that is not, never are.
package struct HistoryFilter: Sendable {
    /// They ended longer ago than that.
    package var age: Duration
    package var name: String?
    package var project: String?
    package var statuses: Set<ProcessState.Status> = []

    package init(olderThan age: Duration) { self.age = age }

    /// The next thousand by their start, each with whether it is meant.
    ///
    /// - Parameter place: Where the thousand before ended.
    func statement(after place: HistoryPlace) -> PostgresStatement {
        var values: [PostgresValue] = [.text(place.started), .text(place.id), .int(Int(age / .milliseconds(1)))]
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

/// How far somebody is who goes through all processes, the oldest first.
struct HistoryPlace: Sendable {
    var started = "-infinity"
    var id = ProcessID.least
}
