import Synchronization

/// A queue whose declaration got no response in time.
///
/// With Khepri, the default from RabbitMQ 4.2 on, the broker takes a minute to admit that a classic queue's node is
/// down. Such a queue is therefore tried on a connection of its own, so that the worker keeps serving the others.
final class HangingQueue: Sendable {
    private enum State {
        /// The last declaration got no response.
        case silent
        case probing
        case responds
    }

    private let state = Mutex(State.silent)

    /// Whether the broker has responded to a probe of the queue. If not, it starts a probe unless one is running.
    func responds(_ queue: QueueSettings, _ broker: any Broker) -> Bool {
        let previous = state.withLock { state in
            defer { if state == .silent { state = .probing } }
            return state
        }
        if previous == .silent {
            Task {
                let responds = await Self.probe(queue, broker)
                state.withLock { $0 = responds ? .responds : .silent }
            }
        }
        return previous == .responds
    }

    private static func probe(_ queue: QueueSettings, _ broker: any Broker) async -> Bool {
        let client = broker.silentClient(name: "chard probe")
        defer { client.stop() }
        do throws(BrokerError) {
            try await client.perform { (queues) throws(BrokerError) in try queues.declare(queue) }
            return true
        } catch {
            // A prompt rejection is a response too, and the consumer reports it.
            return !error.endsConnection
        }
    }
}
