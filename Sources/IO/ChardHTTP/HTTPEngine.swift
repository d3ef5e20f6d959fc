import ChardIO
import Synchronization

/// Sends all HTTP requests of the process on one thread, which starts with the first request.
final class HTTPEngine: Sendable {
    enum Order: Sendable {
        case start(HTTPTransfer)
        /// The task has caught up.
        case resume(HTTPTransfer)
        /// Cancels the transfer, unless it has ended.
        case end(HTTPTransfer)
        /// The addresses of a host.
        case found(String, Result<[String], LookupFailure>)
    }

    static let shared: HTTPEngine = {
        let engine = HTTPEngine()
        _ = Reactor(name: "chard-http", waker: engine.waker) { _ in [HTTPMulti(engine)] }
        return engine
    }()

    private let waker = Waker()
    private let orders = Mutex<[Order]>([])

    func post(_ order: Order) {
        orders.withLock { $0.append(order) }
        waker.wake()
    }

    func takeOrders() -> [Order] {
        orders.withLock { orders in
            defer { orders = [] }
            return orders
        }
    }
}
