import CeleryWorker
import ChardIO
import Synchronization

/// The task names that workers have registered, so that a misspelt name is rejected instead of dead-lettered.
///
/// A name is only rejected on evidence: workers consume the task's queue, and no worker of that queue has ever reported the
/// name. Tasks for a queue without workers are accepted, because those may be scaled to zero.
final class RegisteredNames: Sendable {
    /// What the surveys have shown.
    struct Evidence {
        /// Of all workers.
        var names: Set<String> = []
        private var byQueue: [String: Set<String>] = [:]
        /// The queues whose workers all answered the last survey in full.
        private(set) var queues: Set<String> = []
        /// The names of workers that did not report their queues.
        private var unplaced: Set<String> = []

        func confirms(_ name: String, in queue: String) -> Bool { byQueue[queue]?.contains(name) == true }

        func refutes(_ name: String, in queue: String) -> Bool {
            queues.contains(queue) && !confirms(name, in: queue) && !unplaced.contains(name)
        }

        /// Both arguments are by worker.
        mutating func add(names registered: [String: [String]], queues consumed: [String: [String]]) {
            queues = []
            unplaced = []
            for (worker, own) in registered {
                if consumed[worker] == nil { unplaced.formUnion(own) }
                for queue in consumed[worker] ?? [] {
                    byQueue[queue, default: []].formUnion(own)
                    queues.insert(queue)
                }
            }
            for (worker, own) in consumed where registered[worker] == nil { queues.subtract(own) }
        }
    }

    private struct State {
        var evidence = Evidence()
        /// Unregistered names that were accepted. They do not wait for another survey.
        var tolerated: Set<String> = []
        var surveyed: MonotonicTime?
        var isSurveying = false

        func isOlder(than age: Duration) -> Bool { surveyed.map { $0.advanced(by: age) < .now } ?? true }

        func tolerates(_ name: String, in queue: String) -> Bool {
            (evidence.names.contains(name) || tolerated.contains(name)) && !evidence.refutes(name, in: queue)
        }
    }

    private let celery: Celery
    private let patience: Duration
    private let state = Mutex(State())

    init(_ celery: Celery, timeout: Duration) { (self.celery, patience) = (celery, min(timeout, .seconds(2))) }

    var all: [String] { state.withLock { $0.evidence.names }.sorted() }

    func accepts(_ name: String, in queue: String) async -> Bool {
        if state.withLock({ $0.evidence.confirms(name, in: queue) }) { return true }
        if state.withLock({ $0.tolerates(name, in: queue) }) {
            if state.withLock({ $0.isOlder(than: .seconds(10)) }) { refresh() }
            return true
        }
        if state.withLock({ $0.isOlder(than: .seconds(2)) }) { refresh() }
        let deadline = MonotonicTime.now.advanced(by: patience)
        while state.withLock({ $0.isSurveying && !$0.tolerates(name, in: queue) }) {
            guard MonotonicTime.now < deadline else { return true }
            try? await Task.sleep(for: .milliseconds(20))
        }
        return state.withLock { state in
            if state.evidence.refutes(name, in: queue) { return false }
            if state.tolerated.count >= 10_000 { state.tolerated = [] }
            state.tolerated.insert(name)
            return true
        }
    }

    /// Starts a survey of the workers, unless one is in progress.
    func refresh() {
        guard !state.withLock({ exchange(&$0.isSurveying, with: true) }) else { return }
        Task {
            let control = celery.control
            let options = ControlClient.Options(timeout: .seconds(1))
            async let active = try? control.broadcast("active_queues", options)
            let registered = try? await control.broadcast("registered", arguments: ["builtins": true], options) {
                reply in
                let names = (reply.value.arrayValue ?? []).compactMap(Self.taskName)
                self.state.withLock { $0.evidence.names.formUnion(names) }
            }
            let names = Self.byWorker(registered, Self.taskName)
            let queues = Self.byWorker(await active) { $0["name"]?.stringValue }
            state.withLock { state in
                state.evidence.add(names: names, queues: queues)
                state.surveyed = .now
                state.isSurveying = false
            }
        }
    }

    /// Celery may append a task's options to its name.
    static func taskName(_ entry: CeleryValue) -> String? {
        entry.stringValue.map { String($0.prefix { $0 != " " }) }
    }

    private static func byWorker(
        _ replies: [ControlClient.Reply]?,
        _ name: (CeleryValue) -> String?
    ) -> [String: [String]] {
        var lists: [String: [String]] = [:]
        for reply in replies ?? [] {
            if let entries = reply.value.arrayValue { lists[reply.node, default: []] += entries.compactMap(name) }
        }
        return lists
    }
}
