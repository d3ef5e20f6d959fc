import CeleryProtocol
import ChardIO
import OrderedCollections
import Synchronization

/// The worker's side of remote control, events and its neighbours, as the rest of the worker sees it.
///
/// All of it lives on one thread with a connection of its own (``ControlLoop``), so that no task, no Redis and no
/// unfinished acknowledgement ever delays an answer or a heartbeat.
final class ControlPlane: Sendable {
    /// What others ask of the thread.
    enum Request: Sendable {
        /// Send a worker event.
        case event(String, CeleryMap)
        case election(id: String, topic: String, action: CeleryValue)
        /// Send the answer of a ``WaitingControlCommand``.
        case reply(CeleryValue, ControlRequest, isSigned: Bool)
    }

    /// What has become of the mailbox for requests.
    enum Inbox: UInt8, AtomicRepresentable {
        case untried
        case open
        /// Another connection has it, which may be dead.
        case taken
        /// There is no connection, or the broker refuses it otherwise.
        case away
    }

    let waker = Waker()
    let clock = LamportClock()
    let roster = Roster()
    let state = ControlState()
    let actions: WorkerControls
    /// Whether the thread was started, and has not closed its connection yet.
    let isRunning = Atomic<Bool>(false)
    /// Whether requests reach the worker now.
    let isListening = Atomic<Bool>(false)
    /// Whether the first search for neighbours is over.
    let hasMingled = Atomic<Bool>(false)
    let inbox = Atomic<Inbox>(.untried)
    /// Whether monitors are not told that the worker goes: the one that they know by its name stays.
    let leavesSilently = Atomic<Bool>(false)
    private let requests = Mutex<[Request]>([])
    private let reactor = Mutex<Reactor?>(nil)

    init(_ actions: WorkerControls) { self.actions = actions }

    /// Starts the thread; once.
    func start(_ core: WorkerCore) {
        let configuration = core.configuration
        guard configuration.worker.needsControl else { return }
        // The consumer's connection to the same brokers tells of ups and downs.
        var quiet = core.logger
        quiet.logLevel = max(.error, quiet.logLevel)
        isRunning.store(true, ordering: .relaxed)
        let new = Reactor(name: "chard-control", waker: waker) { [quiet] waker in
            let session = core.celery.broker.session(name: "\(core.nodename) control", logger: quiet, waker: waker)
            return [ControlLoop(core: core, session: session)]
        }
        reactor.withLock { $0 = new }
    }

    /// Sends what is left, says `worker-offline`, and ends the thread; returns at once.
    func stop() { reactor.withLock { $0 }?.stop() }

    /// Whether the thread has ended, or was never started.
    var hasEnded: Bool { !isRunning.load(ordering: .acquiring) }

    /// Whether all that may come over the wire finds somebody, as far as the settings want it.
    func isReady(_ core: WorkerCore) -> Bool {
        !core.configuration.worker.remoteControl || isListening.load(ordering: .relaxed)
    }

    func send(_ request: Request) {
        requests.withLock { $0.append(request) }
        waker.wake()
    }

    func takeRequests() -> [Request] {
        requests.withLock { requests in
            guard !requests.isEmpty else { return [] }
            defer { requests = [] }
            return requests
        }
    }
}

extension WorkerSettings {
    /// Whether there is anything for the control thread to do.
    var needsControl: Bool { remoteControl || taskEvents || heartbeat || gossip }
}
