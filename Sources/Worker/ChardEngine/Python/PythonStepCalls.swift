import CeleryProtocol
import ChardStores
import Synchronization

/// Serves one Python task's calls for `once`. No call waits for another run, so Python can wait without a thread.
///
/// `_runtime/steps.py` is the other side. `attempt` identifies a call of `once`, and `action` is `begin`,
/// `finish`, `leave` or `doubt`.
final class PythonStepCalls: Sendable {
    private struct Open {
        let attempt: StepAttempt
        /// An interrupted task sends its next call without waiting for the last reply, so calls are queued.
        var last: Task<CeleryValue, any Error>?
    }

    private enum Action: String { case begin, finish, leave, doubt }

    private let context: TaskContext
    /// Nil when the task has ended.
    private let open = Mutex<[Int: Open]?>([:])

    init(_ context: TaskContext) { self.context = context }

    /// Call it in the order in which the calls arrive.
    func start(_ call: CallFields) throws -> Task<CeleryValue, any Error> {
        let (number, action): (Int, Action) = (try call.required("attempt") { $0.intValue }, try call.choice("action"))
        guard let known = open.withLock({ $0.map { $0[number] } }) else { throw CancellationError() }
        // Python was interrupted before its `begin`, or after its `finish`.
        if known == nil, action == .leave || action == .doubt { return Task { .null } }
        let attempt = try known?.attempt ?? makeAttempt(call)
        let task = Task { [self] () async throws -> CeleryValue in
            _ = await known?.last?.result
            let reply = try await Self.perform(action, call, attempt)
            if action != .begin || reply["state"] == "done" { open.withLock { $0?[number] = nil } }
            return reply
        }
        let hasEnded = open.withLock { open in
            // The call may have ended the step already.
            if known == nil || open?[number] != nil { open?[number] = Open(attempt: attempt, last: task) }
            return open == nil
        }
        if hasEnded { Self.abandon(Open(attempt: attempt, last: task)) }
        return task
    }

    /// A step that is still running is in doubt.
    func end() {
        let steps: [Int: Open]? = open.withLock { exchange(&$0, with: nil) }
        for step in (steps ?? [:]).values { Self.abandon(step) }
    }

    private static func abandon(_ step: Open) {
        Task {
            _ = await step.last?.result
            await step.attempt.doubt(cause: nil)
        }
    }

    private func makeAttempt(_ call: CallFields) throws -> StepAttempt {
        let seconds = try call.required("lifetime") { $0.doubleValue.flatMap { $0 > 0 ? min($0, 1e9) : nil } }
        return try StepAttempt(call.text("step"), lifetime: .seconds(seconds), scope: call.choice("scope"), in: context)
    }

    private static func perform(
        _ action: Action,
        _ call: CallFields,
        _ attempt: StepAttempt
    ) async throws -> CeleryValue {
        switch action {
        case .begin:
            switch try await attempt.begin(hadNoEffect: call.flag("had_no_effect")) {
            case .mayRun: return ["state": "run"]
            case .isRunning: return ["state": "wait"]
            case .inDoubt: return ["state": "doubt"]
            case .done(let answer): return try done(answer)
            }
        case .finish: return try done(await attempt.finish(Array(call.text("json").utf8)))
        case .leave: await attempt.leave()
        case .doubt: await attempt.doubt(cause: try call.text("cause"))
        }
        return .null
    }

    private static func done(_ answer: [UInt8]) throws -> CeleryValue {
        ["state": "done", "json": .string(try PythonCalls.json(answer, of: "the step's result"))]
    }
}
