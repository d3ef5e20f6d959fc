import CeleryProtocol
import ChardStores

/// Results that are messages take the place of storing: after what the task causes, before the acknowledgement.
struct ResultMessages: Sendable {
    /// Nil unless the backend is `rpc://`.
    let rpc: RPCResults?
    let retrier: Retrier

    /// Sends a state to the sender of a message; nothing unless the backend is `rpc://`.
    func send(
        _ document: ResultDocument?,
        of message: TaskMessage?,
        _ delivery: Delivery,
        isOnlyCopy: Bool = false
    ) async -> Bool {
        guard let rpc, let document, let message, message.replyTo?.isEmpty == false else { return true }
        let operation = "sending the result of \(message.label)"
        return await retrier.untilDone(delivery, isOnlyCopy, operation, publishes: true) {
            do {
                try await rpc.store(document, for: message)
            } catch {
                guard ErrorKind(error) == .final else { throw error }
                try await rpc.store(ResultDocument(unsendable: document, "\(error)"), for: message)
            }
        }
    }
}

extension ResultDocument {
    /// What the sender is told when the broker will never take the state itself, for its size.
    fileprivate init(unsendable document: ResultDocument, _ reason: String) {
        let exception = ExceptionRecord(
            module: "amqp.exceptions",
            type: "PreconditionFailed",
            message: [.string(reason)]
        )
        self.init(
            taskID: document.taskID,
            status: .failure,
            result: JSONWriter.bytes(exception.value),
            groupID: document.groupID,
            parentID: document.parentID
        )
    }
}
