import CeleryProtocol
import CeleryWorker
import OrderedCollections

/// A worker as its events and its own word show it.
package struct WorkerStatus: Sendable, Hashable {
    /// `celery@host`.
    package var name: String
    /// It was heard of within its heartbeats' limit (`celery/events/state.py`: twice the interval), and did not say goodbye.
    package var isAlive: Bool
    /// It said goodbye.
    package var isOffline: Bool
    /// Seconds since 1970, on this machine's clock.
    package var lastHeard: Double
    /// How far its clock is ahead of ours, seconds.
    package var drift: Double
    /// Seconds between heartbeats.
    package var frequency: Double
    package var pid: Int?
    /// `py-celery 5.7.0 Linux`, `chard …`.
    package var software: String?
    /// Running tasks, by its last heartbeat.
    package var active: Int?
    /// Since it began, by its last heartbeat.
    package var processed: Int?
    package var load: [Double]
    /// What this monitor has heard of, since the history begins.
    package var counts = EventCounts()
    /// When this monitor first heard its current process.
    package var firstHeard = 0.0
    /// Whether it tells of its tasks; nil: not known.
    package var areEventsOn: Bool?
    /// Tasks that it recently ran without sending events for them.
    package var unreportedTasks = 0
    /// What its `-A` names, and the version of that app. Only Chard's workers report them.
    package var app: String?
    package var appVersion: String?
    /// Since when this monitor has heard its current process without interruption.
    package var heardSince = 0.0
    /// Whether several processes have its name.
    package var isShared = false
}

extension WorkerStatus {
    package init(name: String) {
        self.init(name: name, isAlive: false, isOffline: false, lastHeard: 0, drift: 0, frequency: 0, load: [])
    }
}

/// How many events of a kind, since the history begins.
package struct EventCounts: Sendable, Hashable {
    package var received = 0
    package var started = 0
    package var succeeded = 0
    package var failed = 0
    package var retried = 0
    package var revoked = 0
    package var rejected = 0

    package init() {}
}

/// What a worker says when it is asked (`inspect`).
package struct WorkerReport: Sendable {
    /// Seconds since 1970.
    package var asked: Double
    /// Each nil when there was no answer in time.
    package var stats: CeleryMap?
    package var activeQueues: [CeleryValue]?
    package var registered: [CeleryValue]?
    package var scheduled: [CeleryValue]?
    package var active: [CeleryValue]?
    package var reserved: [CeleryValue]?
    package var revoked: [CeleryValue]?
    package var configuration: CeleryMap?
    /// How many times in a row it has not replied in time when all workers were asked.
    package var missed = 0

    package init(asked: Double, activeQueues: [CeleryValue]? = nil) {
        (self.asked, self.activeQueues) = (asked, activeQueues)
    }
}

extension EventCounts {
    package mutating func add(_ other: EventCounts) {
        received += other.received
        started += other.started
        succeeded += other.succeeded
        failed += other.failed
        retried += other.retried
        revoked += other.revoked
        rejected += other.rejected
    }
}

extension WorkerReport {
    /// The names of the queues that it consumes; nil when it did not say.
    package var queueNames: [String]? { activeQueues?.compactMap { $0["name"]?.stringValue } }
}

/// What of a worker's `stats` pages show; nil where it did not say, or said something else than is usual.
package struct WorkerStats: Sendable {
    package var pool: String?
    package var slots: Int?
    /// Bytes. Chard includes its Python processes. Celery reports its main process's `ru_maxrss`, which is in KiB.
    package var memory: Int?
    /// Whether `memory` is only the peak of the main process.
    package var isMemoryPartial = false
    package var prefetch: Int?
    package var uptime: Int?

    package init(_ report: WorkerReport?) {
        guard let stats = report?.stats else { return }
        let pool = stats["pool"]
        self.pool = pool?["implementation"]?.stringValue.map(Self.poolName)
        slots = pool?["max-concurrency"]?.intValue.flatMap { (0...1_000_000).contains($0) ? $0 : nil }
        // The queue of process reports has a thousand slots, which no task can use.
        let reports = stats["chard"]?["slots"]?[QueueCatalogue.processQueue]?.intValue ?? 0
        if let all = slots, (0..<all).contains(reports) { slots = all - reports }
        let whole = stats["chard"]?["memory"]?.intValue.flatMap { (1...(1 << 50)).contains($0) ? $0 : nil }
        memory = whole ?? stats["rusage"]?["maxrss"]?.intValue.flatMap { (1...(1 << 40)).contains($0) ? $0 * 1024 : nil }
        isMemoryPartial = whole == nil && memory != nil
        prefetch = stats["prefetch_count"]?.intValue
        uptime = stats["uptime"]?.intValue
    }

    /// `prefork` of `celery.concurrency.prefork:TaskPool`.
    private static func poolName(_ implementation: String) -> String {
        let module = implementation.split(separator: ":").first ?? ""
        return String((module.split(separator: ".").last ?? "").prefix(40))
    }
}
