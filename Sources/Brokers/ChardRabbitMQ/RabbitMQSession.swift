import ChardAMQP
import ChardIO
import Logging

/// Presents an `AMQPSession` as a `BrokerSession`.
final class RabbitMQSession: BrokerSession, AMQPSessionDelegate {
    weak var delegate: (any BrokerSessionDelegate)?
    private let session: AMQPSession
    private let broker: RabbitMQBroker
    private let logger: Logger
    /// The current connection. It must be cleared when the session has none, because this reference keeps the socket
    /// open.
    private var current: RabbitMQConnection?

    init(_ session: AMQPSession, broker: RabbitMQBroker, logger: Logger) {
        self.session = session
        self.broker = broker
        self.logger = logger
        session.delegate = self
    }

    var connection: (any BrokerConnection)? { current }
    var interest: ReactorInterest? { session.interest }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        let deadline = session.turn(now: now, ready: ready)
        guard let current else { return deadline }
        do throws(BrokerError) {
            if current.pendingEvents.isEmpty { return min(deadline, try current.fetches.turn(now: now)) }
            for event in exchange(&current.pendingEvents, with: []) { try delegate?.session(current, received: event) }
        } catch {
            lose(error)
        }
        return now
    }

    func lose(_ error: BrokerError) { session.lose(error) }
    func shutDown() { close() }

    func close() {
        current = nil
        session.close()
    }

    func sessionDidConnect(_ connection: AMQPConnection) throws(BrokerError) {
        let new = RabbitMQConnection(connection, topology: WorkerTopology(broker, logger: logger))
        try delegate?.sessionDidConnect(new)
        current = new
    }

    func session(_ connection: AMQPConnection, received batch: DeliveryBatch) throws(BrokerError) {
        if let current { try delegate?.session(current, received: try current.translate(batch)) }
    }

    func session(_ connection: AMQPConnection, received event: AMQPEvent) throws(BrokerError) {
        guard let current else { return }
        for event in try current.translate(event) { try delegate?.session(current, received: event) }
    }

    func sessionDidLose(_ error: BrokerError) {
        current = nil
        delegate?.sessionDidLose(error)
    }

    func sessionCannotConnect(_ error: BrokerError) { delegate?.sessionCannotConnect(error) }
}
