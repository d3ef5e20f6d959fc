import CeleryProtocol
import CeleryWorker
import ChardCrypto
import ChardMonitorModel
import Foundation
import GRDB
import Logging
import Synchronization

/// The events of the past in SQLite: tasks, their moments, counts by time, queue depths, the audit log.
///
/// Of several monitors on one file one writes, and another takes over when it ends; all read.
package final class History: Sendable {
    /// What arguments and results look like when they are stored.
    package typealias Redact = @Sendable (String) -> String
    /// The queue of a task of which no event tells it, as far as settings and workers do.
    package typealias Route = @Sendable (_ task: String, _ worker: String?) -> String?
    /// The version of the app that a worker runs, if it has reported one.
    package typealias AppVersion = @Sendable (_ worker: String) -> String?

    package let settings: HistorySettings
    /// Found out once for all who look.
    let slowness = Remembered<[String: Slowness]>()
    package let recentActivity = Remembered<QueueActivity>()
    /// Failures by their cause, by how far back they are looked for.
    let causes = Dictionary(uniqueKeysWithValues: TimeRange.allCases.map { ($0, Remembered<[FailureGroup]>()) })
    /// The newest of them, for the Overview.
    let newestCauses = Dictionary(uniqueKeysWithValues: TimeRange.allCases.map { ($0, Remembered<[FailureGroup]>()) })
    let rankings = Dictionary(uniqueKeysWithValues: TimeRange.allCases.map { ($0, Remembered<[TaskNameTotals]>()) })
    /// Whether an autoscaler has ever reported. The navigation reads it on every request.
    package let hasAutoscaler = Atomic(false)
    package let hasWorkflows = Atomic(false)
    /// Of the file, from the root; `:memory:` for none.
    package let path: String
    let database: any DatabaseWriter
    /// Encrypts arguments, results, log lines and audit details; nil without encryption.
    package let keys: KeyRing?
    package let redact: Redact
    package let route: Route
    package let logger: Logger
    package let clock: any EngineClock
    private let lock: WriterLock
    private let state = Mutex(State())

    private struct State {
        var problem: String?
        var dropped = 0
    }

    /// Opens the file, and becomes its writer unless another process is.
    ///
    /// - Throws: `MonitorError` when it can't be used.
    package init(
        _ settings: HistorySettings,
        logger: Logger,
        keys: KeyRing? = nil,
        clock: any EngineClock = SystemClock(),
        redact: @escaping Redact = { $0 },
        route: @escaping Route = { _, _ in nil }
    ) throws {
        self.settings = settings
        self.logger = logger
        self.keys = keys
        self.clock = clock
        self.redact = redact
        self.route = route
        let isKept = settings.path.map { $0 != ":memory:" } ?? false
        path = isKept ? URL(fileURLWithPath: settings.path ?? "").path : ":memory:"
        database = try HistoryFile.open(path)
        lock = WriterLock(path: isKept ? "\(path).lock" : nil)
        try lock.take()
        let reports = try? database.read { try Int.fetchOne($0, sql: "SELECT count(*) FROM autoscalers") }
        hasAutoscaler.store(reports ?? 0 > 0, ordering: .relaxed)
        if isKept { logger.info("using the history file \(path)") }
    }

    /// Whether this process is the one that writes.
    package var isWriter: Bool { lock.isHeld }

    /// Why nothing can be written now, in words for a person; nil: all is well.
    package var problem: String? { state.withLock { $0.problem } }

    /// Takes the writing over when the process that did it has ended.
    ///
    /// - Returns: Whether this process writes from now on and did not before.
    package func takeOver() throws -> Bool {
        guard !lock.isHeld else { return false }
        return try lock.take()
    }

    /// Lets another process write.
    func resign() { lock.release() }

    /// Counts events that nobody will ever see.
    package func drop(_ count: Int) { state.withLock { $0.dropped &+= count } }

    package var dropped: Int { state.withLock { $0.dropped } }

    /// Writes, where this process is the writer; nil where it is not.
    ///
    /// - Parameter byAnybody: It is written wherever it happens, as what people do at any of several monitors.
    /// - Throws: `MonitorError` when the disk is full or broken, which `problem` then tells until it is mended.
    package func write<Value: Sendable>(
        _ attempt: String,
        byAnybody: Bool = false,
        _ work: @escaping @Sendable (Database) throws -> Value
    ) async throws -> Value? {
        guard isWriter || byAnybody else { return nil }
        do {
            let value = try await database.write(work)
            let wasBroken = state.withLock { state in
                defer { state.problem = nil }
                return state.problem != nil
            }
            if wasBroken { logger.notice("the history is writable again") }
            return value
        } catch let error as DatabaseError {
            let text = "error \(attempt) in the history \(path): \(HistoryFile.explanation(error))"
            let isNew = state.withLock { state in
                defer { state.problem = text }
                return state.problem == nil
            }
            if isNew { logger.error("\(text)") }
            throw MonitorError(text)
        }
    }

    /// For the page about the monitor itself.
    package func size() async throws -> HistorySize {
        let dropped = dropped
        return try await database.read { db in
            let tasks = try Int.fetchOne(db, sql: "SELECT value FROM facts WHERE name = 'tasks'") ?? 0
            let pages = try Int.fetchOne(db, sql: "PRAGMA page_count") ?? 0
            let pageSize = try Int.fetchOne(db, sql: "PRAGMA page_size") ?? 0
            let oldest = try Double.fetchOne(db, sql: "SELECT timestamp FROM tasks ORDER BY number LIMIT 1")
            return HistorySize(tasks: tasks, bytes: pages * pageSize, oldest: oldest, dropped: dropped)
        }
    }
}

package struct WorkflowRow: Sendable {
    package var id: String
    /// Its first task where no other has all of them in common.
    package var root: TaskRecord
    package var tasks: Int
    /// Orphaned tasks count as UNKNOWN.
    package var states: [String: Int]
    /// No two of its tasks were sent by the same one.
    var isChain = true
    var hasGroup = false
    var isChord = false
    /// The name of a chord's member that has stopped without an outcome, while its body has not been sent.
    package var missingMember: String?
    /// The name of a chord's body.
    package var bodyName: String?
    /// The number of members, if it has only one group.
    package var width: Int?
    /// Whether its root has children.
    package var isFollowed = false
    /// The IDs of the first durable processes that its tasks started.
    package var startedProcesses: [String] = []

    /// As Celery calls it; tasks that were sent by another one are its calls.
    package var kind: String { isChord ? "chord" : hasGroup ? "group" : isChain ? "chain" : "calls" }
}

package struct HistorySize: Sendable {
    package var tasks: Int
    /// On disk.
    package var bytes: Int
    /// Of the oldest task's newest event; seconds since 1970.
    package var oldest: Double?
    /// Events that came faster than they could be written, since this process began.
    package var dropped: Int
}
