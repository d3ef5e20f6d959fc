import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// A worker as a row of a table.
struct WorkerLine: Sendable {
    var workerName: String
    var path: String
    var state: String
    /// A class of style.css.
    var stateClass: String
    var pool: String?
    var activeText: String
    var slots: Int?
    var processed: String
    var failed: String
    var retried: String
    /// Of the last minute.
    var load: String
    /// Of the last 1, 5 and 15 minutes.
    var loads: String
    var memory: String?
    /// Whether that is only the peak of its main process.
    var isMemoryPartial: Bool
    var app: String?
    var appVersion: String?
    /// With commit hashes shortened.
    var shortAppVersion: String
    var version: String
    /// Without its system.
    var shortVersion: String
    var heard: FormattedTime
    var drift: String?
    var isDead: Bool
    var failedPath: String
    var tasksPath: String
    /// Of its runs in the last hour.
    var p50 = "–"
    var p95 = "–"
    var slowness: String?
    /// How much of its slots was in use in the last hour; without their number, how many tasks ran at once.
    var busy = "–"
    /// Of 100.
    var busyShare: Int?
    var limitsPath: String

    /// - Parameter report: What the worker itself has said, if it was asked.
    init(_ worker: WorkerStatus, _ report: WorkerReport?, now: Double) {
        let stats = WorkerStats(report)
        workerName = worker.name
        path = "/workers/\(Format.path(worker.name))"
        (state, stateClass) =
            worker.isAlive ? ("online", "good") : worker.isOffline ? ("offline", "off") : ("lost", "critical")
        isDead = !worker.isAlive
        pool = stats.pool
        let running = worker.running.map(Format.count) ?? "–"
        slots = worker.isAlive ? stats.slots : nil
        activeText = slots.map { "\(running) / \(Format.count($0))" } ?? running
        processed = Format.count(worker.processed ?? worker.counts.succeeded + worker.counts.failed)
        failed = Format.count(worker.counts.failed)
        retried = Format.count(worker.counts.retried)
        load = worker.load.first.map { Self.twoDigits($0) } ?? "–"
        loads = worker.load.prefix(3).map { Self.twoDigits($0) }.joined(separator: ", ")
        memory = stats.memory.map(Format.bytes)
        isMemoryPartial = stats.isMemoryPartial
        (app, appVersion) = (worker.app, worker.appVersion)
        let abbreviated = worker.appVersion?.replacing(/([0-9a-f]{8})[0-9a-f]{32,}/) { $0.1 }
        shortAppVersion = abbreviated.map { Format.short($0, 24) } ?? "–"
        version = worker.software.map { Format.short($0, 40) } ?? "–"
        shortVersion = version.split(separator: " ").prefix(2).joined(separator: " ")
        heard = Format.time(worker.lastHeard, now: now)
        if worker.drift.magnitude >= 2 {
            drift = "clock \(Format.duration(worker.drift.magnitude)) \(worker.drift > 0 ? "ahead" : "behind")"
        }
        tasksPath = "/tasks?worker=\(Format.query(worker.name))"
        limitsPath = "\(path)?tab=limits"
        failedPath = "/tasks?state=FAILURE&worker=\(Format.query(worker.name))"
    }

    /// - Parameters:
    ///   - work: Seconds that its runs took together.
    ///   - span: In so many seconds.
    mutating func tell(work: Double, in span: Double) {
        let atOnce = work / span
        if let slots, slots > 0 {
            let share = min(atOnce / Double(slots), 1)
            (busy, busyShare) = (Format.percent(share), Int((share * 100).rounded()))
        } else {
            busy = atOnce < 0.05 ? "idle" : "\(Self.twoDigits(atOnce)) slot\(Self.twoDigits(atOnce) == "1" ? "" : "s")"
        }
    }

    /// How long its runs take, and how that compares with others'.
    mutating func tell(_ runtime: Percentiles?, _ slow: Slowness?) {
        if let runtime { (p50, p95) = (Format.duration(runtime.p50), Format.duration(runtime.p95)) }
        slowness = slow.map { "\(Int(min($0.factor, 1e6))) × slower than others at \($0.name)" }
    }

    private static func twoDigits(_ value: Double) -> String {
        // Workers tell it, and may tell what is no number.
        guard value.isFinite else { return "–" }
        let hundredths = Int(min(max(value * 100, 0), 1e9).rounded())
        let rest = hundredths % 100
        return "\(hundredths / 100).\(rest < 10 ? "0" : "")\(rest)"
    }
}
