import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardMonitorModel

/// A task as a row of a table.
struct TaskLine: Sendable {
    var id: String
    var shortID: String
    var path: String
    var taskName: String
    var state: String
    /// The state as the pages name it, and the class of its badge.
    var phase: String
    var phaseClass: String
    /// `in 59 min`: it waits for its time.
    var due: String?
    var worker: String?
    var workerPath: String?
    var sent: FormattedTime?
    var received: FormattedTime?
    var started: FormattedTime?
    var ended: FormattedTime?
    var newest: FormattedTime
    var runtime: String?
    var waited: String?
    var exception: String?

    /// - Parameter now: Seconds since 1970.
    init(_ task: TaskRecord, now: Double = Format.now, held: HeldCounts = HeldCounts()) {
        let phase = PhaseRules(held, now: now).phase(of: task)
        (self.phase, phaseClass) = (phase == .other ? task.state.lowercased() : phase.title, phase.style)
        id = task.id
        shortID = task.id.count > 13 ? String(task.id.prefix(8)) : task.id
        path = "/tasks/\(Format.path(task.id))"
        taskName = task.name ?? "unknown task"
        state = task.state
        worker = task.worker
        workerPath = task.worker.map { "/workers/\(Format.path($0))" }
        sent = Format.time(task.sent, now: now)
        received = Format.time(task.received, now: now)
        started = Format.time(task.started, now: now)
        ended = Format.time(task.ended, now: now)
        newest = Format.time(task.timestamp, now: now)
        runtime = Format.duration(task.runtime)
        waited = WaitingTime.text(withBroker: task.queueTime, inWorker: task.waitInWorker)
        exception = task.exception.map { Format.short($0, 120) }
        if task.started == nil, !task.isEnded, let time = task.eta.flatMap(Timestamp.init(iso:))?.secondsSince1970, time > now {
            due = Format.ago(now - time)
        }
    }
}
