import ChardIO
import ChardMonitorModel
import Foundation
import GRDB

/// Which decisions of the autoscaler.
package struct DecisionFilter: Sendable, Hashable {
    /// Exactly; nil: all.
    package var service: String?
    /// From then on; seconds since 1970.
    package var since: Double?
    /// Earlier than this.
    var before: Double?

    package init(service: String? = nil, since: Double? = nil, before: Double? = nil) {
        (self.service, self.since, self.before) = (service, since, before)
    }
}

extension History {
    /// What each autoscaler said last, those that lead and are alive first.
    package func autoscalers(now: Double = WallClock.seconds) async throws -> [AutoscalerStatus] {
        let rows = try await database.read { db in
            try Data.fetchAll(db, sql: "SELECT status FROM autoscalers ORDER BY heard DESC, name LIMIT 100")
        }
        func rank(_ status: AutoscalerStatus) -> Int { (status.isAlive(at: now) ? 0 : 2) + (status.isLeader ? 0 : 1) }
        // Another version may have written something else.
        return rows.compactMap { try? JSONDecoder().decode(AutoscalerStatus.self, from: $0) }.enumerated()
            .sorted { (rank($0.element), $0.offset) < (rank($1.element), $1.offset) }.map(\.element)
    }

    /// The newest first.
    package func decisions(_ filter: DecisionFilter, limit: Int) async throws -> [DecisionRecord] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT * FROM decisions WHERE time < ? AND time >= ? AND (? IS NULL OR service = ?)
                    ORDER BY time DESC, number DESC LIMIT ?
                    """,
                arguments: [
                    filter.before ?? 1e300, filter.since ?? 0, filter.service, filter.service, min(max(limit, 1), 1000),
                ]
            ).map { row in
                DecisionRecord(
                    time: row["time"],
                    autoscaler: row["autoscaler"],
                    service: row["service"],
                    from: row["before"],
                    to: row["after"],
                    rule: row["rule"],
                    reason: row["reason"],
                    isApplied: row["is_applied"],
                    isDryRun: row["is_dry_run"],
                    error: row["error"],
                    metrics: (try? JSONDecoder().decode([String: Double].self, from: row["metrics"])) ?? [:]
                )
            }
        }
    }

    /// Replicas over time, oldest first, at most one sample per step and service.
    package func replicas(from: Double, to: Double, step: Double) async throws -> [ReplicaSample] {
        guard let source = samples(from: from, to: to, step: step) else { return [] }
        return try await database.read { db in
            // The other columns are those of the row that has the maximum, as in `depths`.
            try Row.fetchAll(
                db,
                sql: """
                    SELECT service, max(time), replicas, maximum, waiting FROM replicas
                    WHERE step = ? AND time >= ? AND time < ?
                    GROUP BY service, CAST(time / ? AS INTEGER) ORDER BY 2, 1 LIMIT 100000
                    """,
                arguments: [source.step, from, to, source.width]
            ).map { row in
                ReplicaSample(service: row[0], time: row[1], replicas: row[2], maximum: row[3], waiting: row[4])
            }
        }
    }

    /// Takes away what is as old as tasks may become, and autoscalers that are as long silent as forgotten workers.
    static func pruneScaling(_ db: Database, _ settings: HistorySettings, now: Double) throws {
        try db.execute(
            sql: "DELETE FROM decisions WHERE time < ? OR number <= (SELECT max(number) FROM decisions) - 100000",
            arguments: [now - settings.maxAge.totalSeconds]
        )
        try db.execute(
            sql: "DELETE FROM autoscalers WHERE heard < ?",
            arguments: [now - settings.forgetWorkersAfter.totalSeconds]
        )
    }
}
