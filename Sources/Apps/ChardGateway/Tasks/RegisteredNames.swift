import CeleryWorker
import ChardIO
import Synchronization

/// The task names that workers have registered, so that a misspelt name is rejected instead of dead-lettered.
///
/// A name is only rejected on evidence: workers consume the task's queue, and no worker of that queue has ever reported the
/// name. Tasks for a queue without workers are accepted, because those may be scaled to zero.
final class RegisteredNames: Sendable {
    /// What the workers' replies to all surveys so far show about task names and queues.
    struct Evidence {
        /// The task names of all workers.
        var names: Set<String> = []
        private var namesByQueue: [String: Set<String>] = [:]
        /// The queues whose workers all replied to both commands of the last survey.
        private(set) var queues: Set<String> = []
        /// The task names of the workers that did not report their queues.
        private var namesWithoutQueue: Set<String> = []

        /// Whether a worker of the queue has reported the name.
        func confirms(_ name: String, in queue: String) -> Bool { namesByQueue[queue]?.contains(name) ?? false }

        /// Whether the queue has workers, and none of them can have registered the name.
        func refutes(_ name: String, in queue: String) -> Bool {
            queues.contains(queue) && !confirms(name, in: queue) && !namesWithoutQueue.contains(name)
        }

        /// Adds the replies to one survey. Both dictionaries have the workers' names as keys.
        mutating func add(names registered: [String: [String]], queues consumed: [String: [String]]) {
            queues = []
            namesWithoutQueue = []
            for (worker, workerNames) in registered {
                guard let workerQueues = consumed[worker] else {
                    namesWithoutQueue.formUnion(workerNames)
                    continue
                }
                for queue in workerQueues {
                    namesByQueue[queue, default: []].formUnion(workerNames)
                    queues.insert(queue)
                }
            }

            for (worker, workerQueues) in consumed where registered[worker] == nil {
                queues.subtract(workerQueues)
            }
        }
    }

    private struct State {
        var evidence = Evidence()
        /// Unregistered names that were accepted. They do not wait for another survey.
        var tolerated: Set<String> = []
        var surveyedAt: MonotonicTime?
        var isSurveying = false

        func isOlder(than age: Duration) -> Bool {
            guard let surveyedAt else { return true }
            return surveyedAt.advanced(by: age) < .now
        }

        /// Whether the name is accepted without waiting for a survey, although no worker of the queue has reported it.
        func tolerates(_ name: String, in queue: String) -> Bool {
            (evidence.names.contains(name) || tolerated.contains(name)) && !evidence.refutes(name, in: queue)
        }

        /// Tolerates the name from now on unless the evidence refutes it, and returns whether it is tolerated.
        mutating func tolerateUnlessRefuted(_ name: String, in queue: String) -> Bool {
            if evidence.refutes(name, in: queue) { return false }
            if tolerated.count >= maxToleratedNames { tolerated = [] }
            tolerated.insert(name)
            return true
        }
    }

    /// A name that is accepted without proof starts a new survey if the last one is older than this.
    private static let maxAgeForToleratedName = Duration.seconds(10)
    /// A name that may be rejected starts a new survey if the last one is older than this.
    private static let maxAgeForUnknownName = Duration.seconds(2)
    private static let maxToleratedNames = 10_000
    private static let maxSurveyTimeout = Duration.seconds(2)
    /// How long a survey collects replies.
    private static let replyTimeout = Duration.seconds(1)
    /// How often a waiting request checks whether the survey has ended.
    private static let pollInterval = Duration.milliseconds(20)

    private let celery: Celery
    /// How long a request waits for a survey. After that, its task is accepted.
    private let surveyTimeout: Duration
    private let state = Mutex(State())

    init(_ celery: Celery, timeout: Duration) {
        self.celery = celery
        surveyTimeout = min(timeout, Self.maxSurveyTimeout)
    }

    /// Every task name that a worker has reported.
    var all: [String] { state.withLock { $0.evidence.names }.sorted() }

    /// Decides whether a task may be sent to the queue. For a new name, it starts a survey of the workers and waits
    /// briefly for it.
    func admit(_ name: String, in queue: String) async -> Bool {
        if state.withLock({ $0.evidence.confirms(name, in: queue) }) { return true }
        if state.withLock({ $0.tolerates(name, in: queue) }) {
            refresh(ifOlderThan: Self.maxAgeForToleratedName)
            return true
        }

        refresh(ifOlderThan: Self.maxAgeForUnknownName)
        let deadline = MonotonicTime.now.advanced(by: surveyTimeout)
        while state.withLock({ $0.isSurveying && !$0.tolerates(name, in: queue) }) {
            guard MonotonicTime.now < deadline else { return true }
            try? await Task.sleep(for: Self.pollInterval)
        }

        return state.withLock { $0.tolerateUnlessRefuted(name, in: queue) }
    }

    /// Starts a survey of the workers, unless one is in progress.
    func refresh() {
        let wasSurveying = state.withLock { exchange(&$0.isSurveying, with: true) }
        guard !wasSurveying else { return }
        Task { await survey() }
    }

    private func refresh(ifOlderThan age: Duration) {
        if state.withLock({ $0.isOlder(than: age) }) { refresh() }
    }

    private func survey() async {
        let control = celery.control
        let options = ControlClient.Options(timeout: Self.replyTimeout)
        let (nameReplies, queueReplies) = await concurrently(
            {
                try? await control.broadcast("registered", arguments: ["builtins": true], options) { reply in
                    // Requests that wait for one of these names can continue before the survey ends.
                    let names = (reply.value.arrayValue ?? []).compactMap(Self.taskName)
                    self.state.withLock { $0.evidence.names.formUnion(names) }
                }
            },
            { try? await control.broadcast("active_queues", options) }
        )

        let names = Self.byWorker(nameReplies, name: Self.taskName)
        let queues = Self.byWorker(queueReplies) { $0["name"]?.stringValue }
        state.withLock { state in
            state.evidence.add(names: names, queues: queues)
            state.surveyedAt = .now
            state.isSurveying = false
        }
    }

    /// The task name in an entry of a reply to `registered`. Celery may append the task's options to it.
    static func taskName(_ entry: CeleryValue) -> String? {
        guard let text = entry.stringValue else { return nil }
        return String(text.prefix { $0 != " " })
    }

    private static func byWorker(
        _ replies: [ControlClient.Reply]?,
        name: (CeleryValue) -> String?
    ) -> [String: [String]] {
        var lists: [String: [String]] = [:]
        for reply in replies ?? [] {
            if let entries = reply.value.arrayValue { lists[reply.node, default: []] += entries.compactMap(name) }
        }
        return lists
    }
}
