import ChardIO
import Synchronization

/// Sends all HTTP requests of the process on one thread, which starts with the first request.
final class HTTPEngine: Sendable {
    /// A request from another thread to the engine's thread.
    enum Command: Sendable {
        case start(HTTPTransfer)
        /// Continues a paused transfer, because its task has read the buffered bytes.
        case resume(HTTPTransfer)
        /// Cancels the transfer, unless it has ended.
        case end(HTTPTransfer)
        /// Delivers the result of a host's lookup.
        case resolved(String, Result<[String], LookupFailure>)
    }

    static let shared: HTTPEngine = {
        let engine = HTTPEngine()
        _ = Reactor(name: "chard-http", waker: engine.waker) { _ in [HTTPMulti(engine)] }
        return engine
    }()

    private let waker = Waker()
    private let commands = Mutex<[Command]>([])

    func post(_ command: Command) {
        commands.withLock { $0.append(command) }
        waker.wake()
    }

    func takeCommands() -> [Command] {
        commands.withLock { exchange(&$0, with: []) }
    }
}
