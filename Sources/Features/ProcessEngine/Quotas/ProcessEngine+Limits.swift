import ChardDurableProcesses
import ChardPostgres

/// Per-project quotas for concurrent processes and starts per day. Processes over a quota are queued.
extension ProcessEngine {
    private static let today = "(now() AT TIME ZONE 'UTC')::date"

    /// The quotas and their usage, of one project or, if it is nil, of all projects.
    package func limits(of project: String? = nil) async throws -> [ProjectLimit] {
        try await prepare(createsTables: false)
        func count(_ statuses: String) -> String {
            """
            (SELECT count(*) FROM chard.processes p WHERE p.project = l.project AND p.status IN (\(statuses))
              AND p.parent IS NULL AND p.ended IS NULL)
            """
        }
        let rows = try await readers.query(
            """
            SELECT project, running, a_day, \(count("'running', 'undoing', 'stuck'")),
              CASE WHEN day = \(Self.today) THEN begun ELSE 0 END, \(count("'queued'"))
            FROM chard.process_limits l WHERE $1::text IS NULL OR project = $1 ORDER BY project
            """,
            [project.map(PostgresValue.text) ?? .null]
        )
        return try rows.map { row in
            ProjectLimit(
                project: try row.text(0),
                running: try row.nullableInt(1),
                aDay: try row.nullableInt(2),
                runningNow: try row.int(3),
                begunToday: try row.int(4),
                waiting: try row.int(5)
            )
        }
    }

    /// Sets or removes the limits of a project.
    package func limit(_ project: String, running: LimitChange = .keep, aDay: LimitChange = .keep) async throws {
        try await prepare()
        // Processes that started today before the limit was set count too.
        let sql = """
            INSERT INTO chard.process_limits AS l (project, running, a_day, day, begun)
            SELECT $1::text, $3::integer, $5::integer, \(Self.today), (
              SELECT count(*) FROM chard.processes WHERE project = $1 AND parent IS NULL AND status <> 'queued'
                AND started >= date_trunc('day', now() AT TIME ZONE 'UTC') AT TIME ZONE 'UTC'
            ) ON CONFLICT (project) DO UPDATE SET running = CASE WHEN $2::boolean THEN excluded.running ELSE l.running END,
              a_day = CASE WHEN $4::boolean THEN excluded.a_day ELSE l.a_day END,
              begun = CASE WHEN l.day = excluded.day THEN l.begun ELSE excluded.begun END, day = excluded.day
            """

        // Each limit has two parameters: whether it changes, and its new value.
        func values(_ change: LimitChange) -> [PostgresValue] {
            switch change {
            case .keep: [false, .null]
            case .none: [true, .null]
            case .to(let number): [true, .int(max(0, number))]
            }
        }

        _ = try await pool.pipeline([
            PostgresStatement(sql, [.text(project)] + values(running) + values(aDay)),
            PostgresStatement(
                "DELETE FROM chard.process_limits WHERE project = $1 AND running IS NULL AND a_day IS NULL",
                [.text(project)]
            ),
        ])
    }

    /// Starts the queued processes that fit into their quota.
    ///
    /// Concurrent engines select the same processes: the oldest that fit.
    func admit() async throws {
        let rows = try await pool.query(
            """
            WITH waiting AS (SELECT DISTINCT project FROM chard.processes WHERE status = 'queued' AND status <> 'completed')
            SELECT turn.id::text FROM waiting w LEFT JOIN chard.process_limits l ON l.project = w.project CROSS JOIN LATERAL (
              SELECT id FROM chard.processes p
              WHERE p.project = w.project AND p.status = 'queued' AND p.parent IS NULL AND p.ended IS NULL ORDER BY p.started, p.id
              LIMIT greatest(0, least(500, CASE WHEN l.running IS NOT NULL THEN l.running - (
                SELECT count(*) FROM chard.processes r
                WHERE r.project = w.project AND r.status IN ('running', 'undoing', 'stuck') AND r.parent IS NULL AND r.ended IS NULL
              ) END, l.a_day - CASE WHEN l.day = \(Self.today) THEN l.begun ELSE 0 END))
            ) turn
            """
        )
        await applyToEach(try rows.map { try $0.text(0) }, .admit)
    }

    /// A statement that adds started processes to the daily counts.
    ///
    /// - Parameters:
    ///   - counts: The number of started processes, by project.
    ///   - now: Milliseconds since 1970.
    static func countStarts(_ counts: [String: Int], now: Int) -> PostgresStatement {
        let sorted = counts.sorted { $0.key < $1.key }
        let sql = """
            UPDATE chard.process_limits l SET begun = CASE WHEN l.day = r.day THEN l.begun ELSE 0 END + r.count, day = r.day
            FROM (
              SELECT project, count, (to_timestamp($3::bigint / 1000.0) AT TIME ZONE 'UTC')::date AS day
              FROM unnest($1::text[], $2::int[]) AS r (project, count)
            ) r WHERE l.project = r.project
            """
        return PostgresStatement(sql, [ArrayText.of(sorted.map(\.key)), ArrayText.of(sorted.map(\.value)), .int(now)])
    }
}
