import ChardMonitorModel
import GRDB

/// A worker that is slower than others at the same tasks.
package struct Slowness: Sendable, Hashable {
    /// The task at which it is slowest.
    package var name: String
    /// Its runtime divided by that of the others.
    package var factor: Double
}

extension History {
    /// Only this many of the newest tasks are read, which takes tens of milliseconds.
    private static let maxRuns = 20_000
    /// The minimum number of runs of a task on a worker, and the minimum factor.
    private static let (minRuns, minFactor) = (10.0, 2.0)

    /// By worker, for the last hour. Refreshed in the background every 15 seconds, so only the first caller waits.
    package func slowWorkers(lately now: Double, among workers: [WorkerStatus]) async throws -> [String: Slowness] {
        try await slowness.recent(age: .seconds(15), atMost: .seconds(60)) { [self] in
            let present = Set(workers.filter { !$0.isOffline }.map(\.name))
            return try await slowWorkers(from: now - 3600, counts: present.contains)
        }
    }

    /// By worker.
    ///
    /// - Parameter from: The earliest end of a run, in seconds since 1970.
    package func slowWorkers(from: Double, counts: (String) -> Bool = { _ in true }) async throws -> [String: Slowness]
    {
        let rows = try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT name, worker, count(*), sum(runtime) FROM (
                      SELECT name, worker, runtime FROM tasks INDEXED BY tasks_state_timestamp
                      WHERE state = 'SUCCESS' AND timestamp >= ? ORDER BY timestamp DESC LIMIT ?
                    ) WHERE runtime >= 0 GROUP BY name, worker
                    """,
                arguments: [from, Self.maxRuns]
            ).map { (name: $0[0] as String, worker: $0[1] as String, runs: $0[2] as Double, seconds: $0[3] as Double) }
        }
        var slow: [String: Slowness] = [:]
        // A few long runs prove nothing about a worker, and would hide other slow workers.
        let significant = rows.filter { $0.runs >= Self.minRuns && counts($0.worker) }
        for (name, all) in Dictionary(grouping: significant, by: \.name) where all.count > 1 {
            let (runs, seconds) = all.reduce((0.0, 0.0)) { ($0.0 + $1.runs, $0.1 + $1.seconds) }
            for one in all {
                let others = (seconds - one.seconds) / (runs - one.runs)
                let factor = one.seconds / one.runs / max(others, 0.001)
                guard factor >= Self.minFactor, factor > slow[one.worker]?.factor ?? 0 else { continue }
                slow[one.worker] = Slowness(name: name, factor: factor)
            }
        }
        return slow
    }
}
