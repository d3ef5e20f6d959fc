import CeleryProtocol
import CeleryWorker
import ChardCrypto
import ChardDeadLetters
import ChardMonitorModel
import OrderedCollections

/// The message of a failed task, as a worker has kept it. A retry sends its body unchanged.
struct OriginalMessage: Sendable {
    /// The headers of the first delivery's route, and of the state that workers have kept for it.
    private static let droppedPrefixes = ["x-chard-", "x-death", "x-first-death-", "x-last-death-"]
    private static let droppedHeaders: Set<String> = [
        "x-delivery-count", "x-acquired-count", "CC", "BCC", "redelivered", "timestamp_in_ms",
        "sentry-task-enqueued-time",
    ]

    let name: String
    /// Nil if only the app can read the body.
    let arguments: (args: [CeleryValue], kwargs: CeleryMap)?
    private let continuesWorkflow: Bool
    private let properties: BasicProperties
    private let body: [UInt8]

    /// Returns nil if the message cannot be sent under another ID.
    ///
    /// - Throws: `UntrustedMessage` if workers require signed headers, and these have been changed.
    init?(_ message: DeadMessage, body: [UInt8], envelopes: Envelopes?) throws {
        guard let name = message.task, let properties = message.properties else { return nil }
        // Protocol 1 has the ID in the body.
        guard properties.headers?["task"] != nil else { return nil }
        if let signing = envelopes?.signing, signing.mode == .strict {
            _ = try signing.verifiedHeaders(of: RawMessage(properties: try properties.encoded(), body: body))
        }
        self.name = name
        self.properties = properties
        self.body = body
        arguments = message.arguments
        continuesWorkflow = message.continuesWorkflow
    }

    /// The headers of a new task that starts at once. Without its group, it is not counted in a chord again.
    func headers(forRetry id: String) -> CeleryMap {
        var headers = (properties.headers ?? [:]).filter { name, _ in
            let isDropped = Self.droppedHeaders.contains(name) || Self.droppedPrefixes.contains(where: name.hasPrefix)
            return !isDropped || name == FlowArguments.stepHeader
        }
        if headers["root_id"] == headers["id"] { headers["root_id"] = .string(id) }
        headers["id"] = .string(id)
        for name in ["retries", "replaced_task_nesting"] { headers[name] = .int(0) }
        for name in ["eta", "expires", "group", "group_index"] { headers[name] = .null }
        return headers
    }

    /// Sends the retry. Returns its ID, or that of the duplicate of a unique task.
    func send(as id: String, to queue: String, adding added: CeleryMap, with celery: Celery) async throws -> String {
        let headers = headers(forRetry: id).merging(added) { $1 }
        var draft = TaskMessage.Draft(
            id: id,
            task: name,
            args: arguments?.args ?? [],
            kwargs: arguments?.kwargs ?? [:],
            origin: headers["origin"]?.stringValue ?? ""
        )
        draft.headers = headers
        draft.rootID = headers["root_id"]?.stringValue
        draft.parentID = headers["parent_id"]?.stringValue
        draft.argsRepr = headers["argsrepr"]?.stringValue.map(Ciphertext.revealed)
        draft.kwargsRepr = headers["kwargsrepr"]?.stringValue.map(Ciphertext.revealed)

        return try await celery.resend(draft, to: queue, mayBeDuplicate: arguments != nil && !continuesWorkflow) {
            var properties = properties
            properties.headers = $0
            properties.correlationID = id
            properties.expiration = nil
            properties.timestamp = nil
            // The broker refuses another user's name.
            properties.userID = nil
            var message = BrokerMessage(
                exchange: "",
                routingKey: queue,
                properties: try properties.encoded(),
                body: body
            )
            try celery.envelopes?.signing?.signHeaders(of: &message)
            return message
        }
    }
}
