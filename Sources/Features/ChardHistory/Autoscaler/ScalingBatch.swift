import CeleryProtocol
import ChardMonitorModel
import Foundation
import GRDB
import OrderedCollections

/// What autoscalers tell within a batch of events; nothing, in nearly all of them.
package struct ScalingBatch: Sendable {
    private(set) var statuses: [AutoscalerStatus] = []
    package private(set) var decisions: [DecisionRecord] = []

    package var isEmpty: Bool { statuses.isEmpty && decisions.isEmpty }

    /// Whether an event is one of an autoscaler's.
    package static func has(_ event: CeleryMap) -> Bool { event["type"]?.stringValue?.hasPrefix("autoscaler-") ?? false }

    init(_ events: [CeleryMap], now: Double) {
        for event in events where Self.has(event) {
            if let status = AutoscalerStatus(event, now: now) { statuses.append(status) }
            if let decision = DecisionRecord(event, now: now) { decisions.append(decision) }
        }
    }

    /// What was written before may be written again.
    package func write(to db: Database) throws {
        for status in statuses {
            try db.execute(
                sql: """
                    INSERT INTO autoscalers VALUES (?, ?, ?)
                    ON CONFLICT (name) DO UPDATE SET heard = excluded.heard, status = excluded.status
                    """,
                arguments: [status.name, status.heard, try JSONEncoder().encode(status)]
            )
            if status.isLeader { try writeSamples(status, db) }
        }
        for one in decisions {
            try db.execute(
                sql: "INSERT OR IGNORE INTO decisions VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
                arguments: [
                    one.time, one.autoscaler, one.service, one.from, one.to, one.rule, one.reason, one.isApplied,
                    one.isDryRun, one.error, try JSONEncoder().encode(one.metrics),
                ]
            )
        }
    }

    /// Of each service the newest sample of a span is kept, as `History` thins all of them.
    private func writeSamples(_ status: AutoscalerStatus, _ db: Database) throws {
        let statement = try db.cachedStatement(sql: "INSERT OR REPLACE INTO replicas VALUES (?, ?, ?, ?, ?, ?)")
        for service in status.services {
            for (step, _) in History.thinning {
                try statement.execute(
                    arguments: [
                        step, service.name, (status.time / Double(step)).rounded(.down) * Double(step),
                        service.replicas, service.maximum, service.metrics["queue_length"],
                    ]
                )
            }
        }
    }
}
