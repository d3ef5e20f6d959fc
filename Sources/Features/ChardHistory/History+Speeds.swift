import ChardMonitorModel
import GRDB

/// A worker that takes longer than others for the same tasks.
package struct Slowness: Sendable, Hashable {
    /// The task at which it is slowest.
    package var name: String
    /// How many times as long as the others it takes.
    package var factor: Double
}

extension History {
    /// Tasks that are looked at, the newest: some hundredths of a second.
    private static let mostRuns = 20_000
    /// What counts: so many runs of a task at a worker, and so many times as long as at others.
    private static let (leastRuns, leastFactor) = (10.0, 2.0)

    /// Those of the last hour, by worker; found out anew every 15 seconds, and nobody waits for that but the first to ask.
    package func slowWorkers(lately now: Double) async throws -> [String: Slowness] {
        try await slowness.recent(age: .seconds(15), atMost: .seconds(60)) { [self] in
            try await slowWorkers(from: now - 3600)
        }
    }

    /// By worker.
    ///
    /// - Parameter from: Runs that ended then and later; seconds since 1970.
    package func slowWorkers(from: Double) async throws -> [String: Slowness] {
        let rows = try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT name, worker, count(*), sum(runtime) FROM (
                      SELECT name, worker, runtime FROM tasks INDEXED BY tasks_state_timestamp
                      WHERE state = 'SUCCESS' AND timestamp >= ? ORDER BY timestamp DESC LIMIT ?
                    ) WHERE runtime >= 0 GROUP BY name, worker
                    """,
                arguments: [from, Self.mostRuns]
            ).map { (name: $0[0] as String, worker: $0[1] as String, runs: $0[2] as Double, seconds: $0[3] as Double) }
        }
        var slow: [String: Slowness] = [:]
        // A few long runs say nothing of a worker, and would hide who is slow among the others.
        let telling = rows.filter { $0.runs >= Self.leastRuns }
        for (name, all) in Dictionary(grouping: telling, by: \.name) where all.count > 1 {
            let (runs, seconds) = all.reduce((0.0, 0.0)) { ($0.0 + $1.runs, $0.1 + $1.seconds) }
            for one in all {
                let others = (seconds - one.seconds) / (runs - one.runs)
                let factor = one.seconds / one.runs / max(others, 0.001)
                guard factor >= Self.leastFactor, factor > slow[one.worker]?.factor ?? 0 else { continue }
                slow[one.worker] = Slowness(name: name, factor: factor)
            }
        }
        return slow
    }
}
