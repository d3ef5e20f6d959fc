import CeleryProtocol
import ChardChildProcesses
import ChardClient
import ChardIO
import ChardServices
import Logging
import OrderedCollections
import Synchronization

/// A Python process that has imported the app of `-A`, and serves requests. Its code is the package `_gateway`.
package final class AppProcess: Sendable {
    /// Where the process comes from.
    package enum Source: Sendable {
        case new(SpawnRequest)
        /// The process that has reported the manifest, which saves a second import. If it ends, `then` starts its
        /// replacement.
        case loader(ForkServer, then: SpawnRequest)
    }

    /// The connection to the process, whichever way it was started.
    private final class Child: Sendable {
        let send: @Sendable ([UInt8]) -> Void
        let kill: @Sendable () -> Void
        let close: @Sendable () -> Void

        init(_ child: FramedChild) {
            send = { child.send($0) }
            kill = { child.kill() }
            close = { child.close(within: AppProcess.exitLimit) }
        }

        init(_ fork: Fork) {
            send = { payload in
                guard let frame = FrameReader.frame(payload) else { return fork.kill() }
                fork.send(frame)
            }
            kill = { fork.kill() }
            close = { fork.close() }
        }
    }

    private typealias Reply = AsyncThrowingStream<CeleryValue, any Error>.Continuation

    private struct PendingRequest {
        let sent: MonotonicTime
        let reply: Reply
    }

    private struct State {
        var child: Child?
        /// The app's last description, which is kept while the process is being replaced.
        var description: AppDescription?
        /// Why the process is unavailable. Nil while it serves requests.
        var problem: String? = "it is being imported"
        /// The requests without a reply, by number. A request stays here after its timeout, so that a hang is noticed.
        var requests: [Int: PendingRequest] = [:]
        var lastNumber = 0
        var hasStarted = false
        var isClosed = false
        var starting: Task<Void, any Error>?
    }

    /// How long the app's exit handlers may take.
    static let exitLimit = Duration.seconds(60)
    /// The instances whose process is running, so that the program can wait for their exit handlers.
    static let running = Mutex<[AppProcess]>([])
    /// Bounds the memory of requests that wait for a process that hangs.
    private static let maxRequests = 50_000
    private static let minHangLimit = Duration.seconds(60)
    private static let supervisionInterval = Duration.seconds(1)

    private let source: Source
    private let celery: Celery
    private let clock: any EngineClock
    private let timeout: Duration
    private let state = Mutex(State())

    /// A request that takes this long is assumed to hang.
    private var hangLimit: Duration { max(timeout, Self.minHangLimit) }

    /// - Parameter timeout: The timeout of requests that have none of their own.
    package init(_ source: Source, for celery: Celery, clock: any EngineClock, timeout: Duration) {
        self.source = source
        self.celery = celery
        self.clock = clock
        self.timeout = timeout
    }

    /// The app's description. Nil before `start` has returned.
    package var description: AppDescription? { state.withLock { $0.description } }
    /// Why the process is unavailable. Nil while it serves requests.
    package var problem: String? { state.withLock { $0.problem } }

    /// Starts the process, and returns when it has imported the app.
    package func start() async throws {
        let (reports, reporter) = AsyncThrowingStream<CeleryValue, any Error>.makeStream()
        let callbacks = FramedChild.Callbacks(
            onFrame: { [self] frame in dispatch((try? JSONParser.parse(frame)) ?? .null, descriptionTo: reporter) },
            onEnd: { [self] end in reporter.finish(throwing: recordEnd(end)) }
        )

        let child = try connect(callbacks)
        do {
            guard let report = try await reports.first(where: { _ in true }) else { throw CancellationError() }
            let description = try AppDescription(report)
            state.withLock { state in
                guard state.child === child else { return }
                state.description = description
                state.problem = nil
            }
        } catch {
            child.kill()
            throw AppUnavailable("cannot load the Celery app: \(error)")
        }
    }

    /// Passes a frame to the request that waits for it. The only frame without a request's number is the app's
    /// description.
    private func dispatch(_ frame: CeleryValue, descriptionTo reporter: Reply) {
        guard let number = frame["number"]?.intValue else {
            reporter.yield(frame)
            return
        }
        let request = state.withLock { $0.requests.removeValue(forKey: number) }
        request?.reply.yield(frame)
    }

    /// Starts the process or connects to it. It holds the lock, so that the child is known before its end is reported.
    private func connect(_ callbacks: FramedChild.Callbacks) throws -> Child {
        try state.withLock { state in
            guard !state.isClosed else { throw CancellationError() }
            let child: Child
            switch source {
            case .loader(let server, _) where !state.hasStarted && server.isRunning:
                child = Child(try server.fork(0, callbacks))
            case .new(let request), .loader(_, let request):
                let process = try FramedChild()
                process.start(request, threadName: "chard-python", callbacks)
                child = Child(process)
            }
            state.child = child
            state.hasStarted = true
            Self.running.withLock { $0.append(self) }
            return child
        }
    }

    /// Starts the process unless it is running, for a caller that does not call `supervise`. A process that hangs is
    /// killed, and replaced at a later call.
    func startIfNeeded() async throws {
        killIfHanging()
        let starting = state.withLock { state in
            if state.starting == nil, state.child == nil {
                state.starting = Task {
                    defer { self.state.withLock { $0.starting = nil } }
                    try await self.start()
                }
            }
            return state.starting
        }
        try await starting?.value
    }

    private func killIfHanging() {
        let hangingChild = state.withLock { state -> Child? in
            guard let oldest = state.requests.values.lazy.map(\.sent).min() else { return nil }
            return oldest.advanced(by: hangLimit) < .now ? state.child : nil
        }
        guard let child = hangingChild else { return }

        let seconds = hangLimit.secondsText
        celery.logger.error("the Celery app has not answered a request for \(seconds) s; replacing its process")
        child.kill()
    }

    /// Replaces a process that has ended or hangs.
    package func supervise() async {
        await BackgroundLoop("running the Celery app", every: Self.supervisionInterval, for: celery) { [self] _ in
            killIfHanging()
            let (isRunning, problem) = state.withLock { ($0.child != nil, $0.problem) }
            guard !isRunning else { return nil }
            celery.logger.warning("gateway: importing the Celery app again, because \(problem ?? "it has ended")")
            try await start()
            return nil
        }.run()
    }

    /// Has the app build the messages for task calls. It serves as an `AppSender.Connection`.
    ///
    /// - Parameter setting: The name of the setting for the timeout, which the error mentions.
    package func build(_ calls: [CeleryValue], setting: String? = nil) async throws -> CeleryValue {
        do {
            return try await ask("build_all", ["calls": .array(calls)])
        } catch CeleryError.timedOut {
            let advice = setting.map { ", or raise \($0)" } ?? ""
            let error = AppUnavailable(
                """
                the Celery app has not built a message in \(timeout.secondsText) s; check its routers, apply_async \
                overrides and publish receivers for slow calls\(advice)
                """
            )
            celery.troubles.note("calling the Celery app", error, isBypassed: true)
            throw error
        }
    }

    /// Sends a request, and returns the value of its reply.
    ///
    /// - Throws: `AppUnavailable` or `CeleryError.timedOut`.
    package func ask(
        _ operation: String,
        _ arguments: CeleryMap,
        timeout: Duration? = nil
    ) async throws -> CeleryValue {
        let timeout = timeout ?? self.timeout
        let (replies, reply) = AsyncThrowingStream<CeleryValue, any Error>.makeStream()
        let (child, number) = try register(reply)

        let frame: CeleryValue = [.int(number), .string(operation), .double(timeout.secondsValue), .map(arguments)]
        child.send(JSONWriter.bytes(frame))
        let response = try await withTimeout(timeout, "waiting for the Celery app", clock: clock) {
            try await replies.first { _ in true } ?? .null
        }
        guard let value = response["value"] else {
            let error = AppUnavailable(response["failed"]?.stringValue ?? "it has sent no reply")
            celery.troubles.note("calling the Celery app", error, isBypassed: true)
            throw error
        }
        return value
    }

    /// Records a request as pending, and returns its number and the process to send it to.
    private func register(_ reply: Reply) throws(AppUnavailable) -> (child: Child, number: Int) {
        try state.withLock { state throws(AppUnavailable) in
            if let problem = state.problem { throw AppUnavailable(problem) }
            guard let child = state.child, state.requests.count < Self.maxRequests else {
                throw AppUnavailable("it does not keep up with the requests")
            }
            state.lastNumber += 1
            state.requests[state.lastNumber] = PendingRequest(sent: .now, reply: reply)
            return (child, state.lastNumber)
        }
    }

    /// Lets the process exit, and starts no other.
    package func close() {
        let child = state.withLock { state in
            state.isClosed = true
            return state.child
        }
        child?.close()
    }

    /// Records the end of the process, and fails its pending requests with the error that it returns.
    private func recordEnd(_ end: FramedChild.End) -> AppUnavailable {
        let reason =
            switch end {
            case .notStarted(let error): "\(error)"
            case .ended(let status): "its process exited with \(status)"
            }
        let requests = state.withLock { state in
            state.child = nil
            state.problem = reason
            Self.running.withLock { $0.removeAll { $0 === self } }
            return exchange(&state.requests, with: [:])
        }
        let error = AppUnavailable(reason)
        for request in requests.values { request.reply.finish(throwing: error) }
        return error
    }
}
