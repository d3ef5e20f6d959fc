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
    enum Order: UInt8 {
        /// Start the bootsteps.
        case start = 2
        /// The first children have been ordered.
        case poolStarted
        /// Start the consumer's bootsteps. The argument is the heartbeat interval in milliseconds, or 0.
        case connected
        case disconnected
        /// No task runs any more.
        case poolStopped
    }

    /// Answers a call. Returns nil if there is nothing to report.
    typealias Answer = @Sendable (PythonMainProcess, _ name: String, _ arguments: CeleryMap) -> CeleryValue?

    struct State {
        /// Whether `worker_ready` has returned.
        var isReady = false
        var isStopping = false
        /// Whether the bootsteps have stopped and `worker_shutdown` has returned.
        var hasStopped = false
        var isClosed = false
        fileprivate var calls: Fork?
        fileprivate var notices: [CeleryValue] = []
    }

    /// Opens the socket for calls. `Role.CALLS` in `python/chard_worker/_protocol/channel.py`.
    private static let callsRole: UInt32 = 3

    let loader: PythonLoader
    let state = Mutex(State())

    init(_ loader: PythonLoader) { self.loader = loader }

    var hasExited: Bool { loader.exit.hasBegun }

    func acceptCalls(_ answer: @escaping Answer) throws(ProcessError) {
        let callbacks = ForkServer.Callbacks(
            onFrame: { [self] bytes in
                var frame = PoolFrameReader(bytes)
                guard frame.byte() == PythonFrame.Report.call.rawValue, let number = frame.uint32(),
                    let json = frame.content()
                else { return }
                // Off the thread that hands out tasks, because listing the waiting messages may take a while.
                Task { reply(to: try? JSONParser.parse(json), number, answer) }
            },
            onEnd: { [self] _ in state.withLock { $0.calls = nil } }
        )
        let fork = try loader.server.fork(Self.callsRole, callbacks)
        state.withLock { $0.calls = fork }
    }

    private func reply(to call: CeleryValue?, _ number: UInt32, _ answer: Answer) {
        let name = call?["name"]?.stringValue ?? ""
        let value =
            name == "notices"
            ? .array(state.withLock { exchange(&$0.notices, with: []) }) : answer(self, name, call?.mapValue ?? [:])
        state.withLock(\.calls)?
            .send(PythonFrame.order(.reply, job: number) { JSONWriter.write(value ?? .null, into: &$0) })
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

    /// A notice must get through while the app's code runs, so a signal has the process fetch it.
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
    /// A child that runs one task at a time is to read its socket.
    static let readSocket: Int32 = 40
    /// The main process is to fetch its notices.
    static let fetchNotices: Int32 = 41
}
