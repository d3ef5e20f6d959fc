import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Serves the calls of one running Python task: publishing, checkpoints, `once`, sessions and the monitor's log lines.
///
/// A call is a JSON object with a `name`, an `id` and its arguments. The reply has the same `id`, and either a `value`,
/// or an `error` and its `text`.
final class PythonCalls: Sendable {
    typealias Reply = @Sendable (CeleryValue) -> Void

    /// The `name` of a call.
    private enum Name: String {
        case log, alive, started, children, publish, send, confirm, once, checkpoint, state
        case lastCheckpoint = "last_checkpoint"
        case backendUnavailable = "backend_unavailable"
        case backendAvailable = "backend_available"
        case connectionAwaited = "connection_awaited"
        case connectionGranted = "connection_granted"
    }

    private struct State {
        /// The calls that have no reply yet, by ID. The value is nil while the call's Swift task is being created.
        var tasks: [Int: Task<Void, Never>?] = [:]
        var hasEnded = false
        /// The error that reported that another worker has taken over the task's session.
        var takeover: SharedStateError?
        /// How many nanoseconds the task had run when its time limits were paused. Nil while they are not paused.
        var elapsed: Int64?
        /// The tokens for the messages that the task sends. Nil until it sends its retry or a next step.
        var tokens: SendTokens?
        /// Publishes what the task's own code sends. Nil until the first message.
        var sends: PythonSends?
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

    /// What the task's own code has sent, if anything.
    var sends: PythonSends? { state.withLock { $0.sends } }

    /// Handles one call without blocking. Calls that only report something get no reply.
    func handle(_ call: CeleryValue, attachments: [[UInt8]], reply: @escaping Reply) {
        let id = call["id"]?.intValue ?? 0
        let nameText = call["name"]?.stringValue ?? ""
        guard let name = Name(rawValue: nameText) else {
            return serve(id, reply: reply) { throw CeleryError.notRunning("unknown call \(nameText)") }
        }

        switch name {
        case .log: reportLogLine(call)
        case .alive: break
        case .started: context.run.resume(elapsed: 0)
        case .children: recordChildren(call)
        case .backendUnavailable: pauseForBackend(call["text"]?.stringValue ?? "")
        case .connectionAwaited: pauseTimeLimits()
        case .backendAvailable, .connectionGranted: resumeTimeLimits()
        case .publish:
            // Publishing only queues the message before it suspends, which is quicker than waking another thread.
            serve(id, isImmediate: true, reply: reply) { [self] in
                try await publish(PythonPublisher.Message(CallFields(call), attachments: attachments))
            }
        case .send: send(call, attachments: attachments)
        case .confirm: serve(id, isImmediate: true, reply: reply) { [self] in try await confirmSends() }
        case .once:
            let step = Result { try steps.start(CallFields(call)) }
            serve(id, reply: reply) { try await step.get().value }
        case .checkpoint: serve(id, reply: reply) { [self] in try await storeCheckpoint(CallFields(call)) }
        case .lastCheckpoint: serve(id, reply: reply) { [self] in try await lastCheckpoint() }
        case .state:
            serve(id, reply: reply) { [self] in try await PythonStateCalls(context: context).perform(CallFields(call)) }
        }
    }

    private func reportLogLine(_ call: CeleryValue) {
        let level = call["level"]?.stringValue.flatMap(Logger.Level.init(rawValue:)) ?? .info
        context.services.events.logged(context.run, level, call["text"]?.stringValue ?? "")
    }

    /// Records the tasks that this task has sent, for its stored state.
    private func recordChildren(_ call: CeleryValue) {
        let json = call["json"]?.stringValue ?? ""
        let children = try? JSONParser.parse(Array(json.utf8)).arrayValue
        context.run.state.withLock { $0.children = children ?? [] }
    }

    /// Replies with the value or the error of `work`, which is cancelled when the task ends.
    private func serve(
        _ id: Int,
        isImmediate: Bool = false,
        reply: @escaping Reply,
        _ work: @escaping @Sendable () async throws -> CeleryValue
    ) {
        @Sendable func performAndReply() async {
            let fields = await replyFields(forCall: id, work)
            state.withLock { _ = $0.tasks.removeValue(forKey: id) }
            reply(.map(fields))
        }

        // The entry exists before the Swift task does, because that task may finish at once and remove it.
        state.withLock { _ = $0.tasks.updateValue(nil, forKey: id) }
        let task = isImmediate ? Task.immediate { await performAndReply() } : Task { await performAndReply() }
        let hasEnded = state.withLock { state in
            if state.tasks[id] != nil { state.tasks[id] = task }
            return state.hasEnded
        }
        if hasEnded { task.cancel() }
    }

    /// Runs `work`, and describes its value or its error for Python.
    private func replyFields(forCall id: Int, _ work: @Sendable () async throws -> CeleryValue) async -> CeleryMap {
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
        return fields
    }

    /// Cancels the pending calls when the task has ended. A `once` step that is still open is marked as in doubt.
    func end() {
        let tasks = state.withLock { state in
            state.hasEnded = true
            return state.tasks.values
        }
        for task in tasks { task?.cancel() }
        steps.end()
    }

    /// The child keeps the task's outcome until the app's backend is back. That time does not count against time
    /// limits.
    private func pauseForBackend(_ reason: String) {
        pauseTimeLimits()
        let failure = PythonHelper.Failure(description: reason, cause: .outage)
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

    /// Publishes a message of the task. The time limits are paused, so that a broker outage does not count against
    /// them.
    private func publish(_ message: PythonPublisher.Message) async throws -> CeleryValue {
        let run = context.run
        pauseTimeLimits()
        defer { resumeTimeLimits() }

        // A message with the task's own ID gets no token, because it must be sent again: the message that an earlier
        // run sent may have finished, and this run has replaced its state.
        guard message.id != run.message.id else { return try await publish(message, token: MessageToken()) }

        var initialTokens = state.withLock { $0.tokens }
        if initialTokens == nil { initialTokens = await publisher.resources.tokens.tokens(causedBy: run) }
        let token = state.withLock { [initialTokens] state in
            var tokens = state.tokens ?? initialTokens ?? SendTokens()
            defer { state.tokens = tokens }
            return tokens.next(id: message.id, task: message.task, retries: message.retries)
        }
        return try await publish(message, token: token)
    }

    private func publish(_ message: PythonPublisher.Message, token: MessageToken) async throws -> CeleryValue {
        let run = context.run
        let unmoved = publisher.pool.unmoved
        let publish: @Sendable () async throws -> CeleryValue = { [publisher] in
            let charge = UnmovedMessages.Charge(unmoved, size: message.size)
            defer { withExtendedLifetime(charge) {} }
            return try await publisher.publish(message, of: run, token: token)
        }
        guard run.delivery.mayLendSlot, unmoved.hasMemory else { return try await publish() }
        return try await sendsOfTask().publishContinuation(publish)
    }

    private func sendsOfTask() -> PythonSends {
        state.withLock { state in
            let sends = state.sends ?? publisher.makeSends(for: context.run)
            state.sends = sends
            return sends
        }
    }

    /// Starts publishing a message that the task's own code has sent.
    private func send(_ call: CeleryValue, attachments: [[UInt8]]) {
        let sends = sendsOfTask()
        do {
            sends.add(try PythonPublisher.Message(CallFields(call), attachments: attachments))
        } catch {
            sends.fail(error)
        }
    }

    /// Waits until the broker has confirmed those messages. The time limits are paused meanwhile.
    private func confirmSends() async throws -> CeleryValue {
        pauseTimeLimits()
        defer { resumeTimeLimits() }
        try await sends?.confirm()
        return publisher.pool.alarm.isActive ? "blocked" : .null
    }

    /// Stores a checkpoint. It travels as JSON text, so that Python's encoding is stored unchanged.
    private func storeCheckpoint(_ call: CallFields) async throws -> CeleryValue {
        try await context.checkpoint(bytes: Array(call.text("json").utf8))
        return .null
    }

    private func lastCheckpoint() async throws -> CeleryValue {
        guard let bytes = try await context.lastCheckpointBytes() else { return .null }
        return .string(try Self.json(bytes, of: "the last checkpoint"))
    }

    /// Returns stored JSON as a string for Python. `subject` names the value in the error for invalid UTF-8.
    static func json(_ bytes: [UInt8], of subject: String) throws -> String {
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw CeleryError.notRunning("\(subject) is not JSON, so Python cannot read it")
        }
        return text
    }

    /// The name from which Python chooses the exception to raise.
    private static func kind(of error: any Error) -> String {
        switch error {
        case is CallFields.Invalid: "invalid"
        case CheckpointError.superseded: "superseded"
        case let error as BrokerError where error.kind == .rejected: "nacked"
        default: "failed"
        }
    }
}
