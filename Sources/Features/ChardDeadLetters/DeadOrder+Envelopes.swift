import CeleryProtocol
import CeleryWorker

extension DeadOrder {
    /// The message as it goes back to its queue. An edited one is signed and encrypted with this program's keys.
    func publication(
        of letter: DeadMessage,
        _ batch: DeliveryBatch,
        _ envelopes: Envelopes?
    ) throws(BrokerError) -> BrokerMessage {
        var message = publication(of: letter, batch)
        guard let envelopes else { return message }
        do {
            if case .requeue(_?) = deed {
                var properties = try BasicProperties(decoding: message.properties)
                properties.contentType = ContentType.json.mime
                properties.contentEncoding = ContentType.json.encoding
                message.properties = try properties.encoded()
                return try envelopes.seal(message)
            }
            // A message that was rejected as a replay keeps its old signature, or requeueing all dead letters would run
            // it.
            guard letter.reason != "replay" else { return message }
            let headers = DeadHeaders(letter.properties?.headers ?? [:])
            let route = (headers.text("x-chard-exchange") ?? "", headers.text("x-chard-routing-key") ?? "")
            try envelopes.signing?.renewHeaders(of: &message, route: route)
            return message
        } catch {
            throw BrokerError(kind: .invalid, attempt: "requeueing a dead letter", reason: "\(error)")
        }
    }
}
