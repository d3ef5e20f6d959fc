import CeleryWorker
import ChardHistory
import ChardServices
import Logging

/// Copies command-line actions and the gateway's denials into the audit log.
struct AuditLogFeed: Sendable {
    let monitor: Monitor

    func run() async {
        while !Task.isCancelled {
            do {
                for log in AuditRecord.Log.allCases { try await copyNewRecords(log) }
            } catch {
                monitor.logger.debug("monitor: cannot read command-line actions for the audit log: \(error)")
            }
            try? await Task.sleep(for: .seconds(2))
        }
    }

    private func copyNewRecords(_ log: AuditRecord.Log) async throws {
        while true {
            let lastPosition = try await monitor.history.deedPlace(in: log)
            let records = try await monitor.celery.auditRecords(in: log, after: lastPosition)
            guard !records.isEmpty else { return }

            for (position, record) in records {
                try await monitor.history.add(
                    Self.entry(for: record).redacted(monitor.redaction),
                    from: position,
                    in: log
                )
            }
            monitor.changes.announce(.audit)
        }
    }

    private static func entry(for record: AuditRecord) -> AuditEntry {
        AuditEntry(
            time: record.time,
            who: Audit.line(record.who, 200),
            address: Audit.line(record.address ?? "command line", 100),
            action: Audit.line(record.action, 100),
            subject: Audit.line(record.subject, 500),
            details: Audit.line(record.details, 1000),
            outcome: Audit.line(record.outcome, 1000),
            isError: record.isError
        )
    }
}
