import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// Asks workers for the stacks of running tasks. All readers of a task within a few seconds share one request.
final class TaskStacks: Sendable {
    /// Sends the command `stack` for a task. Returns nil if the worker does not reply.
    typealias Ask = @Sendable (_ taskID: String, _ worker: String) async throws -> CeleryValue?

    private struct Key: Hashable {
        var taskID: String
        var worker: String
    }

    private struct State {
        var stacks: OrderedDictionary<Key, Remembered<TaskStack>> = [:]
        /// The workers that have rejected the command. A worker logs each rejection, so the same process is not asked
        /// again.
        var refusals: [String: (firstHeard: Double, stack: TaskStack)] = [:]
    }

    /// How long a stack is cached.
    private static let age = Duration.seconds(4)
    private static let maxEntries = 200

    private let fleet: Fleet
    private let redaction: Redaction
    private let ask: Ask
    private let state = Mutex(State())

    init(fleet: Fleet, redaction: Redaction, ask: @escaping Ask) {
        self.fleet = fleet
        self.redaction = redaction
        self.ask = ask
    }

    convenience init(celery: Celery, inspector: Inspector, fleet: Fleet, redaction: Redaction) {
        self.init(fleet: fleet, redaction: redaction) { taskID, worker in
            // The broker logs each request that it denies.
            if let refusal = inspector.refusal { throw CeleryError.notRunning(refusal) }
            let inspect = celery.inspect([worker], timeout: Inspector.patience)
            // Sending waits much longer for a broker that is unavailable.
            return try await within(Inspector.patience * 2) {
                try await inspect("stack", arguments: ["ids": [.string(taskID)]])[worker]
            }
        }
    }

    /// The redacted stack of a task that is running on this worker, or nil if it is not available.
    func of(_ taskID: String, on worker: String) async -> TaskStack? {
        let stack = await explained(taskID, on: worker)
        return stack.frames.isEmpty ? nil : stack
    }

    /// Like `of(_:on:)`, but a stack that is not available has no frames, and a note with the reason.
    func explained(_ taskID: String, on worker: String) async -> TaskStack {
        guard let status = fleet.worker(worker), status.isAlive else {
            return TaskStack(note: "\(worker) is not online, so it cannot be asked for the stack.")
        }
        guard status.software != nil else {
            return TaskStack(note: "\(worker) has sent no heartbeat yet, so it is not known whether it reports stacks.")
        }
        guard status.isChard else {
            return TaskStack(note: "\(worker) is a Celery worker. Only Chard's workers report stacks.")
        }

        let key = Key(taskID: taskID, worker: worker)
        let (refusal, cache) = state.withLock { state in
            let cache = state.stacks[key] ?? Remembered()
            state.stacks[key] = cache
            if state.stacks.count > Self.maxEntries { state.stacks.removeFirst() }
            return (state.refusals[worker], cache)
        }
        if let refusal, refusal.firstHeard == status.firstHeard { return refusal.stack }
        let stack = try? await cache.value(age: Self.age) { await self.fetch(taskID, from: status) }
        return stack ?? TaskStack()
    }

    private func fetch(_ taskID: String, from worker: WorkerStatus) async -> TaskStack {
        let reply: CeleryValue?
        do {
            reply = try await ask(taskID, worker.name)
        } catch {
            let reason: String = redaction.text("\(error)")
            return TaskStack(note: "Cannot ask \(worker.name) for the stack: \(reason)")
        }

        guard let reply else { return TaskStack(note: "\(worker.name) has not replied to the request for the stack.") }
        if let error = reply["error"]?.stringValue { return recordRefusal(by: worker, error: error) }
        guard let entry = reply.arrayValue?.first(where: { $0["id"]?.stringValue == taskID }) else {
            return TaskStack(note: "\(worker.name) is not running this task now.")
        }

        var stack = TaskStack(reply: entry)
        for index in stack.frames.indices { stack.frames[index].code = redaction.text(stack.frames[index].code) }
        return stack
    }

    /// Remembers that a worker has rejected the command, and returns the note about it.
    private func recordRefusal(by worker: WorkerStatus, error: String) -> TaskStack {
        let note =
            error.hasPrefix("KeyError")
            ? "\(worker.name) runs an older release of Chard, which does not report stacks."
            : "\(worker.name) has rejected the request for the stack: \(redaction.text(Format.short(error, 200)))"
        let stack = TaskStack(note: note)
        state.withLock { state in
            if state.refusals.count >= Self.maxEntries { state.refusals = [:] }
            state.refusals[worker.name] = (worker.firstHeard, stack)
        }
        return stack
    }
}
