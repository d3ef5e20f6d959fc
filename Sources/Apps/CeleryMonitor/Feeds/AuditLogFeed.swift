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
                for log in AuditRecord.Log.allCases { try await take(log) }
            } catch {
                monitor.logger.debug("monitor: cannot read command-line actions for the audit log: \(error)")
            }
            try? await Task.sleep(for: .seconds(2))
        }
    }

    private func take(_ log: AuditRecord.Log) async throws {
        while case let deeds = try await monitor.celery.auditRecords(
            in: log,
            after: try await monitor.history.deedPlace(in: log)
        ),
            !deeds.isEmpty
        {
            for (place, deed) in deeds {
                let entry = AuditEntry(
                    time: deed.time,
                    who: Audit.line(deed.who, 200),
                    address: Audit.line(deed.address ?? "command line", 100),
                    action: Audit.line(deed.action, 100),
                    subject: Audit.line(deed.subject, 500),
                    details: Audit.line(deed.details, 1000),
                    outcome: Audit.line(deed.outcome, 1000),
                    isError: deed.isError
                )
                try await monitor.history.add(entry.redacted(monitor.redaction), from: place, in: log)
            }
            monitor.changes.announce(.audit)
        }
    }
}
