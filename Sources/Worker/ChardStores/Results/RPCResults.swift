import CeleryProtocol
import ChardClient
import ChardCrypto
import ChardIO

/// Celery's `rpc://` backend: every state goes back to the task's sender as a message (`celery/backends/rpc.py`).
///
/// Nothing is kept: a sender that is gone has no queue any more, and its results are dropped.
///
/// If Chard's store is in the broker, the gateway reads its tasks' states there, whatever the app's backend is. A
/// worker then also uses this type without `rpc://`, and delivers only those states.
package struct RPCResults: ResultBackend {
    let celery: Celery
    private let sendsReplies: Bool
    /// 1 transient, 2 persistent (result_persistent).
    private let deliveryMode: UInt8

    package init(_ celery: Celery, _ settings: ResultBackendSettings) {
        self.celery = celery
        sendsReplies = settings.isRPC
        deliveryMode = settings.isPersistent ? 2 : 1
    }

    /// Publishes the state to the queue that the message names for replies; nothing when it names none.
    package func store(_ document: ResultDocument, for message: TaskMessage?) async throws {
        guard let message else { return }
        let correlationID = message.correlationID.flatMap { $0.isEmpty ? nil : $0 } ?? message.id
        try await send(document, to: message.replyTo, correlationID: correlationID)
    }

    /// Publishes the state to a reply queue, if there is one.
    package func send(_ document: ResultDocument, to queue: String?, correlationID: String) async throws {
        if SendAttempt.guards(document.taskID), celery.configuration.isStoreInBroker {
            try await celery.store?.store(document)
        }
        guard sendsReplies, let queue, !queue.isEmpty else { return }
        var stamp = DateStamp()
        var properties = BasicProperties()
        var body = document.bytes(now: WallClock.microseconds, stamp: &stamp)
        properties.contentType = "application/json"
        if let keys = celery.configuration.encryption.keys {
            (body, properties.contentType) = (keys.encrypt(body), Ciphertext.contentType)
        }
        properties.contentEncoding = "utf-8"
        properties.deliveryMode = deliveryMode
        properties.priority = 0
        properties.correlationID = correlationID
        properties.headers = [:]
        let reply = BrokerMessage(
            exchange: "",
            routingKey: queue,
            mandatory: false,
            properties: try properties.encoded(),
            body: body
        )
        try await celery.publisher.publish([reply], timeout: celery.configuration.broker.publishTimeout)
    }

    package func ensureChordsAllowed() throws(ExceptionRecord) {
        if sendsReplies { throw .chordsNotSupportedByRPC }
    }
}
