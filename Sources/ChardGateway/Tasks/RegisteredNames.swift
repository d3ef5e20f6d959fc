import CeleryWorker
import ChardIO
import Synchronization

/// The task names that workers have registered, so that a misspelt name is rejected instead of dead-lettered.
///
/// A name is only rejected on evidence: workers consume the task's queue, and no worker has ever reported the name. Tasks
/// for a queue without workers are accepted, because those may be scaled to zero.
final class RegisteredNames: Sendable {
    private struct State {
        var names: Set<String> = []
        var queues: Set<String> = []
        /// Unregistered names that were accepted. They do not wait for another survey.
        var tolerated: Set<String> = []
        var surveyed: MonotonicTime?
        var isSurveying = false

        func isOlder(than age: Duration) -> Bool { surveyed.map { $0.advanced(by: age) < .now } ?? true }
    }

    private let celery: Celery
    private let state = Mutex(State())

    init(_ celery: Celery) { self.celery = celery }

    var all: [String] { state.withLock { $0.names }.sorted() }

    func accepts(_ name: String, in queue: String) async -> Bool {
        if state.withLock({ $0.names.contains(name) }) { return true }
        if state.withLock({ $0.tolerated.contains(name) && !$0.queues.contains(queue) }) {
            if state.withLock({ $0.isOlder(than: .seconds(10)) }) { refresh() }
            return true
        }
        if state.withLock({ $0.isOlder(than: .seconds(2)) }) { refresh() }
        let deadline = MonotonicTime.now.advanced(by: .seconds(2))
        while state.withLock({ $0.isSurveying && !$0.names.contains(name) }) {
            guard MonotonicTime.now < deadline else { return true }
            try? await Task.sleep(for: .milliseconds(20))
        }
        return state.withLock { state in
            if state.names.contains(name) { return true }
            if state.queues.contains(queue) { return false }
            if state.tolerated.count >= 10_000 { state.tolerated = [] }
            state.tolerated.insert(name)
            return true
        }
    }

    /// Starts a survey of the workers, unless one is in progress.
    func refresh() {
        guard !state.withLock({ exchange(&$0.isSurveying, with: true) }) else { return }
        Task {
            let (control, options) = (celery.control, ControlClient.Options(timeout: .seconds(1)))
            async let queues = try? control.broadcast("active_queues", options)
            let registered = try? await control.broadcast("registered", arguments: ["builtins": true], options) {
                reply in
                // Celery may append a task's options to its name.
                let names = (reply.value.arrayValue ?? []).compactMap { $0.stringValue?.prefix { $0 != " " } }
                self.state.withLock { $0.names.formUnion(names.map(String.init)) }
            }
            let nodes = Set((registered ?? []).filter { $0.value.arrayValue != nil }.map(\.node))
            let served = (await queues ?? []).filter { nodes.contains($0.node) }
                .flatMap { $0.value.arrayValue ?? [] }.compactMap { $0["name"]?.stringValue }
            state.withLock { ($0.queues, $0.surveyed, $0.isSurveying) = (Set(served), .now, false) }
        }
    }
}
