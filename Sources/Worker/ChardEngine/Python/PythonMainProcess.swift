import CeleryProtocol
import ChardChildProcesses
import ChardPython
import ChardServices
import Logging
import OrderedCollections
import Synchronization

/// The Python process that does the work of Celery's main process (`python/chard_worker/_main/main_process.py`).
///
/// It runs Celery's bootsteps, and waits for an ``Order`` wherever a step depends on the worker. It makes calls to
/// report its progress and to read the worker's state.
final class PythonMainProcess: Sendable {
    /// The points in the worker's life that the main process waits for.
    enum Order: UInt8 {
        /// Start the bootsteps. The argument is `worker.max_body_size`.
        case start = 2
        /// The worker has requested the first children.
        case poolStarted
        /// Start the consumer's bootsteps. The argument is the heartbeat interval in milliseconds, or 0.
        case connected
        case disconnected
        /// No task runs any more.
        case poolStopped
    }

    /// Handles a call from the main process, and returns the reply's value if there is one.
    typealias CallHandler = @Sendable (PythonMainProcess, _ name: String, _ arguments: CeleryMap) -> CeleryValue?

    struct State {
        /// Whether `worker_ready` has returned.
        var isReady = false
        var isStopping = false
        /// Whether the bootsteps have stopped and `worker_shutdown` has returned.
        var hasStopped = false
        var isClosed = false
        /// The socket on which the process makes its calls.
        fileprivate var calls: Fork?
        /// The notices that the process has not fetched yet.
        fileprivate var notices: [CeleryValue] = []
    }

    /// The role that opens the socket for calls. It is `Role.CALLS` in `python/chard_worker/_protocol/channel.py`.
    private static let callsRole: UInt32 = 3

    let loader: PythonLoader
    let state = Mutex(State())

    init(_ loader: PythonLoader) { self.loader = loader }

    var hasExited: Bool { loader.exit.hasBegun }

    /// Opens the socket on which the process makes its calls.
    func acceptCalls(_ handler: @escaping CallHandler) throws(ProcessError) {
        let callbacks = ForkServer.Callbacks(
            onFrame: { [self] bytes in
                var frame = PoolFrameReader(bytes)
                guard frame.byte() == PythonFrame.Report.call.rawValue, let number = frame.uint32(),
                    let json = frame.content()
                else { return }
                // The reply leaves the thread that dispatches tasks, because listing the waiting messages can be slow.
                Task { reply(to: try? JSONParser.parse(json), number, handler) }
            },
            onEnd: { [self] _ in state.withLock { $0.calls = nil } }
        )
        let fork = try loader.server.fork(Self.callsRole, callbacks)
        state.withLock { $0.calls = fork }
    }

    private func reply(to call: CeleryValue?, _ number: UInt32, _ handler: CallHandler) {
        let name = call?["name"]?.stringValue ?? ""
        let value: CeleryValue?
        if name == "notices" {
            value = .array(state.withLock { exchange(&$0.notices, with: []) })
        } else {
            value = handler(self, name, call?.mapValue ?? [:])
        }

        guard let socket = state.withLock(\.calls) else { return }
        socket.send(PythonFrame.order(.reply, job: number) { JSONWriter.write(value ?? .null, into: &$0) })
    }

    func send(_ order: Order, _ argument: UInt32 = 0) { loader.server.order(order.rawValue, argument) }

    /// Begins Celery's shutdown, as its signal handlers do.
    ///
    /// - Parameter signal: What `worker_shutting_down` reports. Celery sends that only for a signal.
    func stop(isCold: Bool = false, signal: Int32? = nil, exitCode: Int32 = 0) {
        let signal = signal.map { CeleryValue.int(Int($0)) } ?? .null
        notify(["name": "stop", "cold": .bool(isCold), "number": signal, "exitcode": .int(Int(exitCode))])
    }

    func printStack() { notify(["name": "stack"]) }

    /// Makes the current request fail if it is decoding a message.
    func interruptDecoding() { notify(["name": "interrupt_decoding"]) }

    /// Queues a notice and signals the process to fetch it. The signal gets through even while the app's code runs.
    private func notify(_ notice: CeleryValue) {
        state.withLock { $0.notices.append(notice) }
        loader.server.signal(PythonSignal.fetchNotices)
    }

    /// Lets the process join its threads, run its exit handlers and exit. Returns false if that was done before.
    func close() -> Bool {
        guard !state.withLock({ exchange(&$0.isClosed, with: true) }) else { return false }
        loader.server.close()
        return true
    }
}

/// Real-time signals, which Celery and apps do not use. They are also in `python/chard_worker/_protocol/channel.py`.
enum PythonSignal {
    /// Makes a child that runs one task at a time read its socket.
    static let readSocket: Int32 = 40
    /// Makes the main process fetch its notices.
    static let fetchNotices: Int32 = 41
}
