import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardMonitorModel

/// The tasks of each queue by phase. The broker counts those that wait, and the history counts the others.
struct QueueStates: Sendable {
    /// One count, linked to its tasks.
    struct Count: Sendable {
        var countTitle: String
        var countText: String
        var countPath: String
        /// The CSS classes of the count's cell.
        var countClass: String
    }

    /// The phases that have a column, in order.
    static let phases: [TaskPhase] = [.scheduled, .queued, .paused, .waiting, .running, .retrying, .failed, .succeeded]

    let held: HeldCounts
    private let activity: QueueActivity
    /// For each queue, the phases in which it may have tasks whose queue is unknown.
    private var unattributed: [String: Set<TaskPhase>] = [:]
    /// The phases in which any queue may have such tasks, because the queues of their workers are unknown too.
    private var unattributedAnywhere: Set<TaskPhase> = []
    /// The queues of silent workers, which may run tasks without reporting them.
    private let queuesOfSilentWorkers: Set<String>
    /// The number of messages in RabbitMQ's shared delay queues that the history does not know.
    private var unseenDelayed = 0
    /// The queues of Celery workers that hold too many tasks to list them.
    private var unlisted: Set<String> = []

    /// - Parameter consumed: The queues of each worker that has reported them.
    init(held: HeldCounts, activity: QueueActivity, consumed: [String: [String]] = [:], silent: [String] = []) {
        self.held = held
        self.activity = activity
        queuesOfSilentWorkers = Set(silent.flatMap { consumed[$0] ?? [] })
        for (worker, counts) in activity.withoutQueue {
            let phases = counts.filter { $0.value > 0 }.keys
            if consumed[worker] == nil { unattributedAnywhere.formUnion(phases) }
            for queue in consumed[worker] ?? [] { unattributed[queue, default: []].formUnion(phases) }
        }
    }

    init(_ monitor: Monitor) async {
        let history = monitor.history
        let activity = try? await history.recentActivity.value(age: .seconds(2)) {
            try await history.activity(monitor.phaseRules(), now: Format.now)
        }
        self.init(
            held: monitor.holds.current,
            activity: activity ?? QueueActivity(),
            consumed: monitor.inspector.known.compactMapValues(\.queueNames),
            silent: monitor.silentWorkers
        )

        unlisted = Self.queuesOfCrowdedWorkers(in: monitor.inspector.known)
        unseenDelayed = Self.unseenDelayed(in: monitor.broker.picture, activity: self.activity)
    }

    private static func queuesOfCrowdedWorkers(in reports: [String: WorkerReport]) -> Set<String> {
        var queues: Set<String> = []
        for report in reports.values {
            guard let stats = report.stats, WaitingListLimit.isExceeded(stats: stats) else { continue }
            queues.formUnion(report.queueNames ?? [])
        }
        return queues
    }

    /// The messages in the shared delay queues, less the delayed tasks in the history. This can be negative.
    private static func unseenDelayed(in broker: BrokerPicture, activity: QueueActivity) -> Int {
        let allCounts = Array(activity.counts.values) + activity.withoutQueue.values
        let inHistory = allCounts.reduce(0) { sum, counts in
            sum + (counts[.scheduled] ?? 0) + (counts[.retrying] ?? 0)
        }
        let sharedDelayQueues = broker.queues.filter { $0.delayed == nil }
        return sharedDelayQueues.reduce(-inHistory) { $0 + $1.waitingForTime }
    }

    /// Why some counts of these queues are incomplete. Nil if none is.
    func note(for queues: [QueuePicture]) -> String? {
        var reasons: [String] = []
        if queues.contains(where: { queue in Self.phases.contains { hasUnattributed($0, in: queue) } }) {
            reasons.append(
                "Celery workers do not report a task's queue. To count their tasks by queue, set "
                    + "task_send_sent_event = True in the apps that send them."
            )
        }
        if queues.contains(where: { queuesOfSilentWorkers.contains($0.name) }) {
            reasons.append("A worker that does not reply may be running tasks.")
        }
        if unseenDelayed > 0 || !unlisted.isEmpty { reasons.append("Scheduled tasks may predate the monitor.") }
        return reasons.isEmpty ? nil : "– means unknown, and + means at least. " + reasons.joined(separator: " ")
    }

    private func hasUnattributed(_ phase: TaskPhase, in queue: QueuePicture) -> Bool {
        unattributedAnywhere.contains(phase) || unattributed[queue.name, default: []].contains(phase)
    }

    /// Whether the queue may have tasks in this phase that no event has reported.
    private func hasUnreported(_ phase: TaskPhase, in queue: QueuePicture) -> Bool {
        switch phase {
        case .running: queuesOfSilentWorkers.contains(queue.name)
        case .scheduled: unseenDelayed > 0 || unlisted.contains(queue.name)
        default: false
        }
    }

    func count(_ phase: TaskPhase, in queue: QueuePicture) -> Int {
        let counts = held[queue.name]
        switch phase {
        case .queued: return (queue.isPaused ? 0 : queue.ready) &+ counts.released
        case .paused:
            // Without Redis, only the monitor knows that a queue is paused.
            let isCounted = held.pauses.contains { $0.pause.isOf(queue: queue.name) }
            return counts.paused &+ (queue.isPaused && !isCounted ? queue.ready : 0)
        case .waiting: return counts.waitingForLimit
        case .scheduled:
            // The history lacks the tasks that were delayed before the monitor started.
            return max(activity.counts[queue.name]?[phase] ?? 0, (queue.delayed ?? 0) - count(.retrying, in: queue))
        default: return activity.counts[queue.name]?[phase] ?? 0
        }
    }

    /// The cells of a queue's row in a table.
    func cells(of queue: QueuePicture) -> [Count] {
        Self.phases.map { phase in
            let count = count(phase, in: queue)
            let isComplete = !hasUnattributed(phase, in: queue) && !hasUnreported(phase, in: queue)
            let emptyClass = isComplete ? "zero" : ""
            return Count(
                countTitle: phase.label,
                countText: text(count, phase: phase, isComplete: isComplete),
                countPath: Self.path(phase, queue: queue.name),
                countClass: count > 0 ? Self.kind(phase) : emptyClass
            )
        }
    }

    /// The totals of these queues, for the top of a page.
    ///
    /// - Parameter name: The queue that the figures link to, or nil for all queues.
    func figures(of queues: [QueuePicture], name: String? = nil) -> [Figure] {
        Self.phases.map { phase in
            let outside = name == nil ? countOutsideQueues(phase) : 0
            let count = queues.reduce(outside) { $0 &+ self.count(phase, in: $1) }
            let isComplete = !queues.contains { queue in
                hasUnreported(phase, in: queue) || (name != nil && hasUnattributed(phase, in: queue))
            }
            return Figure(
                phase.label,
                text(count, phase: phase, isComplete: isComplete),
                under: phase.isFinal ? span(phase) : "",
                kind: count > 0 ? Self.kind(phase) : "",
                path: Self.path(phase, queue: name)
            )
        }
    }

    /// The tasks whose queue is unknown, which count only in the totals of all queues.
    private func countOutsideQueues(_ phase: TaskPhase) -> Int {
        let withoutQueue = activity.withoutQueue.values.reduce(0) { $0 + ($1[phase] ?? 0) }
        return phase == .scheduled ? withoutQueue + max(0, unseenDelayed) : withoutQueue
    }

    private func text(_ count: Int, phase: TaskPhase, isComplete: Bool) -> String {
        guard isComplete else { return count == 0 ? "–" : Format.count(count) + "+" }
        let isLowerBound = activity.isPartial && phase == .scheduled && count > 0
        return Format.count(count) + (isLowerBound ? "+" : "")
    }

    /// The period over which the tasks of a final phase were counted.
    private func span(_ phase: TaskPhase) -> String {
        let span = activity.spans[phase] ?? QueueActivity.longestSpan
        return span > QueueActivity.longestSpan - 1 ? "last hour" : "last \(Format.duration(span.rounded()))"
    }

    /// The CSS class of a count above zero.
    private static func kind(_ phase: TaskPhase) -> String {
        switch phase {
        case .paused: "warning"
        case .failed: "critical"
        default: ""
        }
    }

    private static func path(_ phase: TaskPhase, queue: String?) -> String {
        var fields = [(key: "state", value: phase.rawValue)]
        if let queue { fields.append(("queue", queue)) }
        if phase.isFinal { fields.append(("since", "1h")) }
        return "/tasks" + Format.query(fields)
    }
}
