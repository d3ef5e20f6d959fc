import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Serves what one running Python task asks of Chard: checkpoints, `once`, sessions, and log lines for the monitor.
///
/// A call is `{"name", "id", …}`. Its reply is `{"id"}` with `value`, with `error` and `text`, or with `do`.
final class PythonCalls: Sendable {
    typealias Reply = @Sendable (CeleryValue) -> Void

    private struct State {
        var tasks: [Int: Task<Void, Never>] = [:]
        /// For each open `once`, where the results of its steps arrive.
        var steps: [Int: AsyncStream<CeleryValue>.Continuation] = [:]
        var takeover: SharedStateError?
        /// How long the task had run when its backend became unavailable.
        var elapsed: Int64?
    }

    private struct BackendUnavailable: Error, CustomStringConvertible {
        let description: String
    }

    /// The step raised an exception, which Python raises again.
    private struct StepFailed: Error {}

    private let context: TaskContext
    private let state = Mutex(State())

    init(_ context: TaskContext) { self.context = context }

    /// Why the task was stopped, if another worker has taken over its session.
    var takeover: SharedStateError? { state.withLock { $0.takeover } }

    func handle(_ call: CeleryValue, reply: @escaping Reply) {
        let id = call["id"]?.intValue ?? 0
        switch call["name"]?.stringValue {
        case "log":
            let level = call["level"]?.stringValue.flatMap(Logger.Level.init(rawValue:)) ?? .info
            context.services.events.logged(context.run, level, call["text"]?.stringValue ?? "")
        case "alive": break
        case "backend_unavailable": pauseForBackend(call["text"]?.stringValue ?? "")
        case "backend_available": resumeAfterBackend()
        case "step": state.withLock { $0.steps[id] }?.yield(call)
        case let name:
            state.withLock { state in
                state.tasks[id] = Task { [self] in
                    var fields: CeleryMap = ["id": .int(id)]
                    do {
                        fields["value"] = try await perform(name, call, id: id, reply: reply)
                    } catch let error as SharedStateError {
                        let calls = PythonStateCalls(context: context)
                        if calls.requeues(after: error) { self.state.withLock { $0.takeover = error } }
                        fields["error"] = .string(calls.kind(of: error))
                        fields["text"] = .string(error.description)
                        fields["version"] = error.currentVersion.map { .int($0) }
                    } catch {
                        fields["error"] = .string(Self.kind(of: error))
                        fields["text"] = .string("\(error)")
                    }
                    self.state.withLock { ($0.tasks[id], $0.steps[id]) = (nil, nil) }
                    reply(.map(fields))
                }
            }
        }
    }

    /// The task has ended. A step that is still open is in doubt.
    func end() {
        for task in state.withLock({ $0.tasks.values }) { task.cancel() }
    }

    /// The child keeps the task's outcome until the app's backend is back. That time does not count against time limits.
    private func pauseForBackend(_ reason: String) {
        let run = context.run
        state.withLock { $0.elapsed = $0.elapsed ?? run.elapsed(at: .now) }
        run.pause()
        context.services.celery.troubles.note(PythonEndings.storing, BackendUnavailable(description: reason))
    }

    private func resumeAfterBackend() {
        if let elapsed = state.withLock({ $0.elapsed.take() }) { context.run.resume(elapsed: elapsed) }
    }

    /// Values travel as JSON text, so that Python's encoding is stored unchanged.
    private func perform(
        _ name: String?,
        _ call: CeleryValue,
        id: Int,
        reply: @escaping Reply
    ) async throws -> CeleryValue {
        switch name {
        case "checkpoint":
            try await context.checkpoint(bytes: Array((call["json"]?.stringValue ?? "null").utf8))
            return .null
        case "last_checkpoint":
            return try await context.lastCheckpointBytes().map { .string(String(decoding: $0, as: UTF8.self)) } ?? .null
        case "state": return try await PythonStateCalls(context: context).perform(call)
        case "once": return try await once(call, id: id, reply: reply)
        default: throw CeleryError.notRunning("unknown call \(name ?? "")")
        }
    }

    private func once(_ call: CeleryValue, id: Int, reply: @escaping Reply) async throws -> CeleryValue {
        let (results, continuation) = AsyncStream<CeleryValue>.makeStream()
        state.withLock { $0.steps[id] = continuation }
        /// Has Python run one of the caller's two functions.
        func ask(_ function: CeleryValue) async throws -> CeleryValue {
            reply(["id": .int(id), "do": function])
            guard let result = await results.first(where: { _ in true }), result["interrupted"] == nil else {
                throw CancellationError()
            }
            guard let json = result["json"]?.stringValue else { throw StepFailed() }
            return try JSONParser.parse(Array(json.utf8))
        }
        func look() async throws -> CeleryValue? {
            let answer = try await ask("in_doubt")
            return answer.isNull ? nil : answer
        }
        let answer = try await context.once(
            call["step"]?.stringValue ?? "",
            for: .seconds(min(max(call["lifetime"]?.doubleValue ?? 0, 1), 1e9)),
            { try await ask("work") },
            inDoubt: call["in_doubt"]?.boolValue == true ? look : nil
        )
        return .string(String(decoding: JSONWriter.bytes(answer), as: UTF8.self))
    }

    private static func kind(of error: any Error) -> String {
        switch error {
        case OnceError.inDoubt: "in_doubt"
        case CheckpointError.superseded: "superseded"
        default: "failed"
        }
    }
}
