import ChardIO

/// Keeps one connection alive on a reactor's thread, and passes what it receives to its delegate.
package protocol BrokerSession: ReactorSource {
    /// The receiver of deliveries and events. The session holds it weakly.
    var delegate: (any BrokerSessionDelegate)? { get set }
    /// Nil until the delegate has set the connection up, and while the session reconnects.
    var connection: (any BrokerConnection)? { get }

    /// Drops the connection after an error, and reconnects.
    func lose(_ error: BrokerError)
    /// Closes the connection gracefully, and does not reconnect.
    func close()
}

/// Receives the deliveries, events and state changes of a ``BrokerSession``, on the session's thread.
///
/// An error that one of these methods throws drops the connection.
package protocol BrokerSessionDelegate: AnyObject {
    func sessionDidConnect(_ connection: any BrokerConnection) throws(BrokerError)
    func session(_ connection: any BrokerConnection, received batch: DeliveryBatch) throws(BrokerError)
    func session(_ connection: any BrokerConnection, received event: BrokerEvent) throws(BrokerError)
    /// The connection was lost. All channels are closed, and the broker requeues their unacknowledged deliveries.
    func sessionDidLose(_ error: BrokerError)
    /// An attempt to connect has failed. The session will try again.
    func sessionCannotConnect(_ error: BrokerError)
    /// The broker is unavailable, but keeps the session's deliveries.
    ///
    /// Acks, nacks and changes of consumers take effect after `sessionDidResume`. Until then, `withQueues` can only
    /// declare. `sessionDidLose` follows if the deliveries were not kept.
    func sessionWasInterrupted(_ error: BrokerError)
    func sessionDidResume(_ connection: any BrokerConnection)
}

/// Only a session that consumes queues is interrupted. Others lose their connection.
extension BrokerSessionDelegate {
    package func sessionWasInterrupted(_ error: BrokerError) {}
    package func sessionDidResume(_ connection: any BrokerConnection) {}
}

/// A notification or a reply from the broker, other than a delivery.
package enum BrokerEvent: Sendable {
    /// The broker has ended a consumer or a subscription, for example because its queue was deleted.
    case consumerCancelled(channel: UInt16)
    case channelClosed(channel: UInt16, BrokerError)
    /// The broker accepts no messages until `unblocked`.
    case blocked(reason: String)
    case unblocked
    /// The reply to ``ConsumerConnection/ping(channel:)``.
    case pong(channel: UInt16)
    /// The reply to ``ConfirmingConnection/acknowledgeBeforeStart(_:channel:)``.
    case mayStart(channel: UInt16, tag: UInt64)
    /// The queue of a ``ConsumerConnection/fetch(from:id:channel:)`` was empty.
    case fetchedNothing(id: UInt32)
    /// The outcome of ``BroadcastConnection/sendConfirmed(_:)``.
    case confirmed(id: UInt64, BrokerError?)
}
