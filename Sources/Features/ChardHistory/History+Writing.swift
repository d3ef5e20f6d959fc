import CeleryProtocol
import CeleryWorker
import ChardCrypto
import ChardIO
import ChardMonitorModel
import ChardServices
import GRDB

extension History {
    /// What was new in a batch of events.
    package struct Accepted: Sendable {
        /// By worker.
        package var counts: [String: EventCounts] = [:]
        /// Task events that were not here before.
        package var events = 0
    }

    /// Adds events as they came; returns when they are on disk. Ignored where another process writes.
    ///
    /// What was added before counts for nothing, so events may safely be told again.
    /// - Parameter now: When they came, seconds since 1970.
    /// - Parameter redactsArguments: false if `TaskSecrets` has already redacted them.
    /// - Throws: `MonitorError` when they can't be written; then none of them is.
    @discardableResult
    package func add(
        _ events: [CeleryMap],
        now: Double = WallClock.seconds,
        redactsArguments: Bool = true,
        appVersion: @escaping AppVersion = { _ in nil }
    ) async throws -> Accepted {
        let readings = events.compactMap { TaskEventReading($0, now: now) }
        let scaling = ScalingBatch(events, now: now)
        let lines = LineBatch(events, now: now, redact: redact)
        let reports = ReportBatch(events, now: now)
        guard !readings.isEmpty || !scaling.isEmpty || !lines.isEmpty || !reports.isEmpty else { return Accepted() }
        return try await write("adding \(Format.number(events.count, "event"))") { [self] db in
            try scaling.write(to: db)
            try lines.write(to: db, keys: keys)
            var batch = EventBatch(db, for: self, now: now, appVersion: appVersion)
            if !redactsArguments { batch.redactedKeys.removeAll(where: TaskSecrets.argumentKeys.contains) }
            let accepted = try batch.add(readings)
            try reports.write(to: db)
            return accepted
        } ?? Accepted()
    }

    /// Up to where the deeds of the command line are in the audit log; nil: none is yet.
    package func deedPlace(in log: AuditRecord.Log) async throws -> AuditRecord.StreamID? {
        try await database.read { db in
            guard let time = try Facts.number("\(log.rawValue) until", db),
                let number = try Facts.number("\(log.rawValue) number", db)
            else { return nil }
            return AuditRecord.StreamID(milliseconds: Int(time), number: Int(number))
        }
    }

    /// Notes what somebody did, at whichever monitor.
    ///
    /// - Parameter place: Among the deeds of the command line, if it is one.
    package func add(_ entry: AuditEntry, from place: AuditRecord.StreamID? = nil, in log: AuditRecord.Log = .commands) async throws {
        let (details, outcome) = (keys?.encrypt(entry.details) ?? entry.details, keys?.encrypt(entry.outcome) ?? entry.outcome)
        _ = try await write("adding to the audit log", byAnybody: true) { db in
            try db.execute(
                sql: """
                    INSERT INTO audit (time, who, address, action, subject, details, outcome, is_error)
                    VALUES (?, ?, ?, ?, ?, ?, ?, ?)
                    """,
                arguments: [
                    entry.time, entry.who, entry.address, entry.action, entry.subject, details, outcome,
                    entry.isError,
                ]
            )
            guard let place else { return }
            try Facts.set(Double(place.milliseconds), "\(log.rawValue) until", db)
            try Facts.set(Double(place.number), "\(log.rawValue) number", db)
        }
    }
}
