import CeleryWorker
import ChardServices
import Synchronization

/// Writes denials to the log, and to Redis for the monitor's audit log. A request never waits for it.
final class DenialLog: Sendable {
    /// The most records that are kept while Redis is unavailable. Older ones are then only in the log.
    private static let maxUnsent = 1000

    private let celery: Celery
    private let tally = Mutex(DenialTally())
    private let unsent = Mutex<[AuditRecord]>([])

    init(_ celery: Celery) { self.celery = celery }

    func add(_ denial: DenialTally.Denial) { tally.withLock { $0.add(denial, now: celery.clock.seconds) } }

    func run() async {
        await BackgroundLoop("writing denials to the audit log", every: .milliseconds(500), for: celery) { _ in
            try await self.write(isFinal: false)
            return nil
        }.run()

        // The last write needs a new task, because this one is cancelled by now.
        _ = await Task { try await write(isFinal: true) }.result
    }

    private func write(isFinal: Bool) async throws {
        let dueRecords = tally.withLock { $0.take(now: celery.clock.seconds, isFinal: isFinal) }
        for record in dueRecords {
            let repeats = record.details.isEmpty ? "" : " (\(record.details))"
            let text =
                "denied \(record.subject) to \(record.who) (\(record.address ?? "")): \(record.outcome)\(repeats)"
            celery.logger.warning("gateway: \(LogText.line(text))")
        }

        var pending = unsent.withLock { ($0 + dueRecords).suffix(Self.maxUnsent) }
        defer { unsent.withLock { $0 = Array(pending) } }
        while let record = pending.first {
            try await celery.audit(record, in: .denials)
            pending.removeFirst()
        }
    }
}
