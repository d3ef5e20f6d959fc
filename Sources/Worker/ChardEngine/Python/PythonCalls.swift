import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Serves what one running Python task asks of Chard: messages to publish, checkpoints, `once`, sessions, and log lines for the monitor.
///
/// A call is `{"name", "id", …}`. Its reply is `{"id"}` with `value`, or with `error` and `text`.
final class PythonCalls: Sendable {
    typealias Reply = @Sendable (CeleryValue) -> Void

    private struct State {
        /// The calls that have no reply yet. The task of one is nil while it is being started.
        var tasks: [Int: Task<Void, Never>?] = [:]
        var hasEnded = false
        var takeover: SharedStateError?
        /// How long the task had run when its backend became unavailable.
        var elapsed: Int64?
        /// Nil until the task sends its retry or a next step.
        var tokens: SendTokens?
    }

    private let context: TaskContext
    private let steps: PythonStepCalls
    private let publisher: PythonPublisher
    private let state = Mutex(State())

    init(_ context: TaskContext, _ publisher: PythonPublisher) {
        self.context = context
        steps = PythonStepCalls(context)
        self.publisher = publisher
    }

    /// Why the task was stopped, if another worker has taken over its session.
    var takeover: SharedStateError? { state.withLock { $0.takeover } }

    func handle(_ call: CeleryValue, _ attachments: [[UInt8]], reply: @escaping Reply) {
        let id = call["id"]?.intValue ?? 0
        switch call["name"]?.stringValue {
        case "log":
            let level = call["level"]?.stringValue.flatMap(Logger.Level.init(rawValue:)) ?? .info
            context.services.events.logged(context.run, level, call["text"]?.stringValue ?? "")
        case "alive": break
        case "started": context.run.resume(elapsed: 0)
        case "children":
            let children = try? JSONParser.parse(Array((call["json"]?.stringValue ?? "").utf8)).arrayValue
            context.run.state.withLock { $0.children = children ?? [] }
        case "backend_unavailable": pauseForBackend(call["text"]?.stringValue ?? "")
        case "connection_awaited": pauseTimeLimits()
        case "backend_available", "connection_granted": resumeTimeLimits()
        case "publish":
            // It only queues the message before it suspends, which is quicker than waking another thread.
            serve(id, isImmediate: true, reply: reply) { [self] in
                try await publish(PythonPublisher.Message(CallFields(call), attachments))
            }
        case "once":
            let step = Result { try steps.start(CallFields(call)) }
            serve(id, reply: reply) { try await step.get().value }
        case let name: serve(id, reply: reply) { [self] in try await perform(name, CallFields(call)) }
        }
    }

    /// Replies with the value or the error of `work`, which is cancelled when the task ends.
    private func serve(
        _ id: Int,
        isImmediate: Bool = false,
        reply: @escaping Reply,
        _ work: @escaping @Sendable () async throws -> CeleryValue
    ) {
        @Sendable func answer() async {
            var fields: CeleryMap = ["id": .int(id)]
            do {
                fields["value"] = try await work()
            } catch let error as SharedStateError {
                let calls = PythonStateCalls(context: context)
                if calls.requeues(after: error) { state.withLock { $0.takeover = error } }
                fields["error"] = .string(calls.kind(of: error))
                fields["text"] = .string(error.description)
                fields["version"] = error.currentVersion.map { .int($0) }
            } catch {
                fields["error"] = .string(Self.kind(of: error))
                fields["text"] = .string("\(error)")
            }
            state.withLock { _ = $0.tasks.removeValue(forKey: id) }
            reply(.map(fields))
        }
        state.withLock { _ = $0.tasks.updateValue(nil, forKey: id) }
        let task = isImmediate ? Task.immediate { await answer() } : Task { await answer() }
        let hasEnded = state.withLock { state in
            if state.tasks[id] != nil { state.tasks[id] = task }
            return state.hasEnded
        }
        if hasEnded { task.cancel() }
    }

    /// The task has ended. A step that is still open is in doubt.
    func end() {
        let tasks = state.withLock { state in
            state.hasEnded = true
            return state.tasks.values
        }
        for task in tasks { task?.cancel() }
        steps.end()
    }

    /// The child keeps the task's outcome until the app's backend is back. That time does not count against time limits.
    private func pauseForBackend(_ reason: String) {
        pauseTimeLimits()
        let failure = PythonHelper.Failure(description: reason, isTransient: true, isOutage: true)
        context.services.celery.troubles.note(PythonFailureHandler.storing, failure)
    }

    private func pauseTimeLimits() {
        let run = context.run
        state.withLock { $0.elapsed = $0.elapsed ?? run.elapsed(at: .now) }
        run.pause()
    }

    private func resumeTimeLimits() {
        if let elapsed = state.withLock({ $0.elapsed.take() }) { context.run.resume(elapsed: elapsed) }
    }

    /// An outage does not count against time limits.
    private func publish(_ message: PythonPublisher.Message) async throws -> CeleryValue {
        let run = context.run
        pauseTimeLimits()
        defer { resumeTimeLimits() }
        // What an earlier run has sent under this ID may have ended, and this run has replaced its state.
        guard message.id != run.message.id else { return try await publisher.publish(message, of: run) }
        var known = state.withLock { $0.tokens }
        if known == nil { known = await publisher.resources.tokens.tokens(causedBy: run) }
        let token = state.withLock { [known] state in
            var tokens = state.tokens ?? known ?? SendTokens()
            defer { state.tokens = tokens }
            return tokens.next(id: message.id, task: message.task, retries: message.retries)
        }
        return try await publisher.publish(message, of: run, token: token)
    }

    /// Values travel as JSON text, so that Python's encoding is stored unchanged.
    private func perform(_ name: String?, _ call: CallFields) async throws -> CeleryValue {
        switch name {
        case "checkpoint":
            try await context.checkpoint(bytes: Array(call.text("json").utf8))
            return .null
        case "last_checkpoint":
            guard let bytes = try await context.lastCheckpointBytes() else { return .null }
            return .string(try Self.json(bytes, of: "the last checkpoint"))
        case "state": return try await PythonStateCalls(context: context).perform(call)
        default: throw CeleryError.notRunning("unknown call \(name ?? "")")
        }
    }

    static func json(_ bytes: [UInt8], of subject: String) throws -> String {
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw CeleryError.notRunning("\(subject) is not JSON, so Python cannot read it")
        }
        return text
    }

    private static func kind(of error: any Error) -> String {
        switch error {
        case is CallFields.Invalid: "invalid"
        case CheckpointError.superseded: "superseded"
        case let error as BrokerError where error.kind == .rejected: "nacked"
        default: "failed"
        }
    }
}
