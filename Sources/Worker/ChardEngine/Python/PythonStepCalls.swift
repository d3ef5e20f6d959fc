import CeleryProtocol
import ChardStores
import Synchronization

/// Serves one Python task's calls for `once`. No call waits for another run, so Python can wait without a thread.
///
/// The caller is `_runtime/steps.py`. In its calls, `attempt` identifies one use of `once`, and `action` is `begin`,
/// `finish`, `leave` or `doubt`.
final class PythonStepCalls: Sendable {
    /// A step that has begun and has not ended.
    private struct OpenStep {
        let attempt: StepAttempt
        /// The step's latest call. An interrupted task sends its next call without waiting for the last reply, so each
        /// call waits for the one before it.
        var lastCall: Task<CeleryValue, any Error>?
    }

    private enum Action: String { case begin, finish, leave, doubt }

    /// The reply to a call.
    private enum Reply {
        case mayRun
        case isRunning
        case inDoubt
        case done(json: String)
        /// The reply to `leave` and `doubt`, which has no value.
        case recorded

        static func done(_ result: [UInt8]) throws -> Self {
            .done(json: try PythonCalls.json(result, of: "the step's result"))
        }

        var endsStep: Bool {
            switch self {
            case .done, .recorded: true
            case .mayRun, .isRunning, .inDoubt: false
            }
        }

        var value: CeleryValue {
            switch self {
            case .mayRun: ["state": "run"]
            case .isRunning: ["state": "wait"]
            case .inDoubt: ["state": "doubt"]
            case .done(let json): ["state": "done", "json": .string(json)]
            case .recorded: .null
            }
        }
    }

    private static let maxLifetimeSeconds = 1e9

    private let context: TaskContext
    /// The open steps by the number of their attempt. Nil when the task has ended.
    private let openSteps = Mutex<[Int: OpenStep]?>([:])

    init(_ context: TaskContext) { self.context = context }

    /// Starts a call and returns the Swift task that produces its reply. Call it in the order in which the calls
    /// arrive.
    func start(_ call: CallFields) throws -> Task<CeleryValue, any Error> {
        let number = try call.required("attempt") { $0.intValue }
        let action: Action = try call.choice("action")
        let existing = try openSteps.withLock { steps -> OpenStep? in
            guard let steps else { throw CancellationError() }
            return steps[number]
        }

        // Python was interrupted before its `begin`, or after its `finish`.
        if existing == nil, action == .leave || action == .doubt { return Task { .null } }

        let attempt = try existing?.attempt ?? makeAttempt(call)
        let task = Task { [self] () async throws -> CeleryValue in
            _ = await existing?.lastCall?.result
            let reply = try await Self.perform(action, of: attempt, call: call)
            if reply.endsStep { openSteps.withLock { $0?[number] = nil } }
            return reply.value
        }

        let hasEnded = openSteps.withLock { openSteps in
            // The call may have ended the step already.
            if existing == nil || openSteps?[number] != nil {
                openSteps?[number] = OpenStep(attempt: attempt, lastCall: task)
            }
            return openSteps == nil
        }
        if hasEnded { Self.abandon(OpenStep(attempt: attempt, lastCall: task)) }
        return task
    }

    /// Marks the steps that are still open as in doubt, because the task has ended.
    func end() {
        let steps: [Int: OpenStep]? = openSteps.withLock { exchange(&$0, with: nil) }
        for step in (steps ?? [:]).values { Self.abandon(step) }
    }

    private static func abandon(_ step: OpenStep) {
        Task {
            _ = await step.lastCall?.result
            await step.attempt.doubt(cause: nil)
        }
    }

    private func makeAttempt(_ call: CallFields) throws -> StepAttempt {
        let seconds = try call.required("lifetime") { value -> Double? in
            guard let seconds = value.doubleValue, seconds > 0 else { return nil }
            return min(seconds, Self.maxLifetimeSeconds)
        }
        return try StepAttempt(call.text("step"), lifetime: .seconds(seconds), scope: call.choice("scope"), in: context)
    }

    private static func perform(_ action: Action, of attempt: StepAttempt, call: CallFields) async throws -> Reply {
        switch action {
        case .begin:
            switch try await attempt.begin(hadNoEffect: call.flag("had_no_effect")) {
            case .mayRun: return .mayRun
            case .isRunning: return .isRunning
            case .inDoubt: return .inDoubt
            case .done(let result): return try .done(result)
            }
        case .finish: return try .done(await attempt.finish(Array(call.text("json").utf8)))
        case .leave: await attempt.leave()
        case .doubt: await attempt.doubt(cause: try call.text("cause"))
        }
        return .recorded
    }
}
