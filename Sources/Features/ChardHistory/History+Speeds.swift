import ChardMonitorModel
import GRDB

/// A worker that is slower than others at the same tasks.
package struct Slowness: Sendable, Hashable {
    /// The task at which it is slowest.
    package var name: String
    /// The worker's mean runtime for that task, divided by that of the other workers.
    package var factor: Double
}

/// The successful runs of one task name on one worker.
private struct WorkerRuns {
    var name: String
    var worker: String
    var runs: Double
    var seconds: Double
}

extension History {
    /// Only this many of the newest tasks are read, which takes tens of milliseconds.
    private static let maxRuns = 20_000
    /// A worker is compared only for tasks that it has run at least this often.
    private static let minRuns = 10.0
    /// A worker is slow if it takes at least this many times as long as the others.
    private static let minFactor = 2.0

    /// The slow workers of the last hour, by name. The result is refreshed in the background every 15 seconds, so only
    /// the first caller waits.
    package func slowWorkers(lately now: Double, among workers: [WorkerStatus]) async throws -> [String: Slowness] {
        try await slowness.recent(age: .seconds(15), atMost: .seconds(60)) { [self] in
            let present = Set(workers.filter { !$0.isOffline }.map(\.name))
            return try await slowWorkers(from: now - 3600, counts: present.contains)
        }
    }

    /// The slow workers, by name.
    ///
    /// - Parameters:
    ///   - from: The earliest end of a run, in seconds since 1970.
    ///   - isCompared: Whether the worker with this name takes part in the comparison.
    package func slowWorkers(
        from: Double,
        counts isCompared: (String) -> Bool = { _ in true }
    ) async throws -> [String: Slowness] {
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
            ).map { row in WorkerRuns(name: row[0], worker: row[1], runs: row[2], seconds: row[3]) }
        }

        var slow: [String: Slowness] = [:]
        // A few long runs prove nothing about a worker, and would hide other slow workers.
        let significant = rows.filter { $0.runs >= Self.minRuns && isCompared($0.worker) }
        for (name, workers) in Dictionary(grouping: significant, by: \.name) where workers.count > 1 {
            let runs = workers.reduce(0.0) { $0 + $1.runs }
            let seconds = workers.reduce(0.0) { $0 + $1.seconds }
            for entry in workers {
                let othersMean = (seconds - entry.seconds) / (runs - entry.runs)
                let factor = entry.seconds / entry.runs / max(othersMean, 0.001)
                guard factor >= Self.minFactor, factor > slow[entry.worker]?.factor ?? 0 else { continue }
                slow[entry.worker] = Slowness(name: name, factor: factor)
            }
        }
        return slow
    }
}
