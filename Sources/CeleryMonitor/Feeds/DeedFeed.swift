import CeleryWorker
import Logging

/// Takes what was done on the command line into the audit log.
struct DeedFeed: Sendable {
    let monitor: Monitor

    func run() async {
        while !Task.isCancelled {
            do {
                try await take()
            } catch {
                monitor.logger.debug("monitor: cannot read command-line actions for the audit log: \(error)")
            }
            try? await Task.sleep(for: .seconds(2))
        }
    }

    private func take() async throws {
        while case let deeds = try await monitor.celery.deeds(after: try await monitor.history.deedPlace()),
            !deeds.isEmpty
        {
            for (place, deed) in deeds {
                let entry = AuditEntry(
                    time: deed.time,
                    who: Audit.line(deed.who, 200),
                    address: "command line",
                    action: Audit.line(deed.action, 100),
                    subject: Audit.line(deed.subject, 500),
                    details: Audit.line(deed.details, 1000),
                    outcome: Audit.line(deed.outcome, 1000),
                    isError: deed.isError
                )
                try await monitor.history.add(monitor.redaction.entry(entry), from: place)
            }
            monitor.changes.announce(.audit)
        }
    }
}
