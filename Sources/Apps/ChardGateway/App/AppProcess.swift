import CeleryWorker
import ChardChildProcesses
import ChardIO
import ChardServices
import Synchronization

/// The Python process that has imported the app of `-A`. `python/chard_worker/gateway` is the other side.
final class AppProcess: Sendable {
    /// The app cannot serve a request now.
    struct Unavailable: ProblemConvertible, CustomStringConvertible {
        /// For the operator. It may name servers.
        let description: String

        var problem: Problem {
            Problem(.unavailable, "the Celery app or its result backend is unavailable", retryAfter: .seconds(1))
        }
    }

    private typealias Reply = AsyncThrowingStream<CeleryValue, any Error>.Continuation

    private struct State {
        var child: FramedChild?
        /// It stays while the process is being replaced.
        var description: AppDescription?
        /// Nil while the process serves requests.
        var problem: String? = "it is being imported"
        /// Until their replies arrive, also if nobody waits for them any more.
        var requests: [Int: (sent: MonotonicTime, reply: Reply)] = [:]
        var lastNumber = 0
        var isClosed = false
    }

    /// A request that takes this long has a thread that will not return.
    private static let hangLimit = Duration.seconds(60)
    /// Bounds the memory of requests that wait for a process that hangs.
    private static let maxRequests = 50_000

    private let request: SpawnRequest
    private let context: GatewayContext
    private let state = Mutex(State())

    init(_ request: SpawnRequest, context: GatewayContext) { (self.request, self.context) = (request, context) }

    /// Nil before `start` has returned.
    var description: AppDescription? { state.withLock { $0.description } }
    var problem: String? { state.withLock { $0.problem } }

    /// Returns when the app has been imported.
    func start() async throws {
        let child = try FramedChild()
        guard
            state.withLock({ state in
                state.child = child
                return !state.isClosed
            })
        else { throw CancellationError() }
        let (reports, first) = AsyncThrowingStream<CeleryValue, any Error>.makeStream()
        let callbacks = FramedChild.Callbacks(
            onFrame: { [self] frame in
                let value = (try? JSONParser.parse(frame)) ?? .null
                guard let number = value["number"]?.intValue else {
                    _ = first.yield(value)
                    return
                }
                state.withLock { $0.requests.removeValue(forKey: number) }?.reply.yield(value)
            },
            onEnd: { [self] end in first.finish(throwing: ended(end)) }
        )
        child.start(request, threadName: "chard-python", callbacks)
        do {
            guard let report = try await reports.first(where: { _ in true }) else { throw CancellationError() }
            let description = try AppDescription(report)
            state.withLock { if $0.child === child { ($0.description, $0.problem) = (description, nil) } }
        } catch {
            child.kill()
            throw GatewayError("cannot load the Celery app for the gateway: \(error)")
        }
    }

    /// Replaces a process that has ended or hangs.
    func supervise() async {
        await BackgroundLoop("running the Celery app", every: .seconds(1), for: context.celery) { [self] _ in
            let (child, problem, oldest) = state.withLock {
                ($0.child, $0.problem, $0.requests.values.lazy.map(\.sent).min())
            }
            if let child {
                guard let oldest, oldest.advanced(by: Self.hangLimit) < .now else { return nil }
                context.logger.error(
                    "gateway: the Celery app has not answered a request for 60 s; replacing its process"
                )
                child.kill()
            } else {
                context.logger.warning("gateway: importing the Celery app again, because \(problem ?? "it has ended")")
                try await start()
            }
            return nil
        }.run()
    }

    /// - Throws: A `Problem` if the app rejects the call, `Unavailable`, or `CeleryError.timedOut`.
    func ask(_ operation: String, _ arguments: CeleryMap, timeout: Duration? = nil) async throws -> CeleryValue {
        let timeout = timeout ?? context.settings.timeout
        let (replies, reply) = AsyncThrowingStream<CeleryValue, any Error>.makeStream()
        let (child, number) = try state.withLock { state throws(Unavailable) in
            guard let child = state.child, state.problem == nil, state.requests.count < Self.maxRequests else {
                throw Unavailable(description: state.problem ?? "it does not keep up with the requests")
            }
            state.lastNumber += 1
            state.requests[state.lastNumber] = (.now, reply)
            return (child, state.lastNumber)
        }
        let frame: CeleryValue = [.int(number), .string(operation), .double(timeout.secondsValue), .map(arguments)]
        child.send(JSONWriter.bytes(frame))
        let answer = try await withDeadline(timeout, "waiting for the Celery app", clock: context.clock) {
            try await replies.first { _ in true } ?? .null
        }
        if let reason = answer["refused"]?.stringValue {
            let kind = answer["conflict"] == true ? Problem.Kind.conflict : .invalid
            throw Problem(kind, "the app has not sent the task: \(reason.prefix(1000))")
        }
        guard let value = answer["value"] else {
            let error = Unavailable(description: answer["failed"]?.stringValue ?? "it has sent no reply")
            context.celery.troubles.note("gateway: calling the Celery app", error, isBypassed: true)
            throw error
        }
        return value
    }

    func close() {
        let child = state.withLock { state in
            state.isClosed = true
            return state.child
        }
        child?.close(within: .seconds(2))
    }

    private func ended(_ end: FramedChild.End) -> Unavailable {
        let reason =
            switch end {
            case .notStarted(let error): "\(error)"
            case .ended(let status): "its process exited with \(status)"
            }
        let requests = state.withLock { state in
            (state.child, state.problem) = (nil, reason)
            return exchange(&state.requests, with: [:])
        }
        let error = Unavailable(description: reason)
        for request in requests.values { request.reply.finish(throwing: error) }
        return error
    }
}
