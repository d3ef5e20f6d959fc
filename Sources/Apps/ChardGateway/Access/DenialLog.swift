import CeleryWorker
import ChardServices
import Synchronization

/// Writes denials to the log, and to Redis for the monitor's audit log. A request never waits for it.
final class DenialLog: Sendable {
    /// Entries that are kept while Redis is unavailable. Older ones are then only in the log.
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
        // This task is cancelled by now, and a new one is not.
        _ = await Task { try await write(isFinal: true) }.result
    }

    private func write(isFinal: Bool) async throws {
        let new = tally.withLock { $0.take(now: celery.clock.seconds, isFinal: isFinal) }
        for deed in new {
            let repeats = deed.details.isEmpty ? "" : " (\(deed.details))"
            let text = "denied \(deed.subject) to \(deed.who) (\(deed.address ?? "")): \(deed.outcome)\(repeats)"
            celery.logger.warning("gateway: \(LogText.line(text))")
        }
        var entries = unsent.withLock { ($0 + new).suffix(Self.maxUnsent) }
        defer { unsent.withLock { $0 = Array(entries) } }
        while let deed = entries.first {
            try await celery.audit(deed, in: .denials)
            entries.removeFirst()
        }
    }
}
