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
        /// Classes of its cell.
        var countClass: String
    }

    static let phases: [TaskPhase] = [.scheduled, .queued, .paused, .waiting, .running, .retrying, .failed, .succeeded]

    let held: HeldCounts
    private let activity: QueueActivity

    init(held: HeldCounts, activity: QueueActivity) { (self.held, self.activity) = (held, activity) }

    init(_ monitor: Monitor) async {
        let history = monitor.history
        let activity = try? await history.recentActivity.value(age: .seconds(2)) {
            try await history.activity(monitor.phaseRules(), now: Format.now)
        }
        self.init(held: monitor.holds.current, activity: activity ?? QueueActivity())
    }

    func count(_ phase: TaskPhase, in queue: QueuePicture) -> Int {
        let counts = held[queue.name]
        switch phase {
        case .queued: return (queue.isPaused ? 0 : queue.ready) &+ counts.released
        case .paused:
            // Without Redis, only the monitor knows that a queue is paused.
            let isCounted = held.pauses.contains { $0.pause.isOf(queue: queue.name) }
            return counts.paused &+ (queue.isPaused && !isCounted ? queue.ready : 0)
        case .waiting: return counts.waitingForSlot
        default: return activity.counts[queue.name]?[phase] ?? 0
        }
    }

    func cells(of queue: QueuePicture) -> [Count] {
        Self.phases.map { phase in
            let count = count(phase, in: queue)
            return Count(
                countTitle: phase.label,
                countText: text(count, phase),
                countPath: Self.path(phase, queue: queue.name),
                countClass: count == 0 ? "zero" : Self.kind(phase)
            )
        }
    }

    /// - Parameter name: The queue that the figures link to; nil: all.
    func figures(of queues: [QueuePicture], name: String? = nil) -> [Figure] {
        Self.phases.map { phase in
            let count = queues.reduce(0) { $0 &+ self.count(phase, in: $1) }
            return Figure(
                phase.label,
                text(count, phase),
                under: phase.isFinal ? span(phase) : "",
                kind: count > 0 ? Self.kind(phase) : "",
                path: Self.path(phase, queue: name)
            )
        }
    }

    private func text(_ count: Int, _ phase: TaskPhase) -> String {
        Format.count(count) + (activity.isPartial && phase == .scheduled && count > 0 ? "+" : "")
    }

    private func span(_ phase: TaskPhase) -> String {
        let span = activity.spans[phase] ?? QueueActivity.longestSpan
        return span > QueueActivity.longestSpan - 1 ? "last hour" : "last \(Format.duration(span.rounded()))"
    }

    private static func kind(_ phase: TaskPhase) -> String {
        phase == .paused ? "warning" : phase == .failed ? "critical" : ""
    }

    private static func path(_ phase: TaskPhase, queue: String?) -> String {
        var fields = [(key: "state", value: phase.rawValue)]
        if let queue { fields.append(("queue", queue)) }
        if phase.isFinal { fields.append(("since", "1h")) }
        return "/tasks" + Format.query(fields)
    }
}
