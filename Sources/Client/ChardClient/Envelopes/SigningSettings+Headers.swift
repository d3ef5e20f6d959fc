import CeleryProtocol
import ChardCrypto
import OrderedCollections

extension SigningSettings {
    /// The exchange and the routing key with which a message was published.
    package typealias Route = (exchange: String, key: String)

    /// Adds or replaces the signature of the headers, if `sign_headers` is on. The caller vouches for the message.
    package func signHeaders(of message: inout BrokerMessage, lifetime: Duration? = nil) throws {
        guard signsHeaders, let signer else { return }
        var properties = try BasicProperties(decoding: message.properties)
        let table = try SignedHeaders(
            properties,
            body: message.body,
            exchange: message.exchange,
            routingKey: message.routingKey,
            lifetime: lifetime ?? maxAge
        ).table()
        let signature = try signer.sign(SignedHeaders.context + table, digest)

        let fields = [Array(signature.signer.utf8), table, signature.bytes].map(\.base64)
        let text = String(decoding: Array(fields.joined(separator: [UInt8(ascii: ".")])), as: UTF8.self)
        properties.headers = (properties.headers ?? [:]).merging([SignedHeaders.name: .string(text)]) { _, new in new }
        message.properties = try properties.encoded()
    }

    /// Verifies and returns a message's signed headers. The caller must check the destination, the age and the nonce.
    package func verifiedHeaders(of message: RawMessage) throws(UntrustedMessage) -> SignedHeaders {
        guard let properties = message.decodedProperties, let header = properties.headers?[SignedHeaders.name] else {
            throw UntrustedMessage(
                message.looksSigned ? "its headers are not signed, which strict mode requires" : "it is not signed"
            )
        }
        guard let (values, table, signature) = SignedHeaders.parse(header) else {
            throw UntrustedMessage("its header \(SignedHeaders.name) is malformed")
        }
        try verify(signature, of: SignedHeaders.context + table, part: "headers")
        try values.compare(with: properties, body: Array(message.bytes[message.body]))
        return values
    }

    /// Gives the copy of a message a new nonce and time, so that it is not mistaken for a replay.
    ///
    /// A message that fails verification, or that reached the wrong queue, is left unchanged.
    ///
    /// - Parameter route: How the original reached the queue that is the copy's routing key.
    package func renewHeaders(of copy: inout BrokerMessage, route: Route = ("", "")) throws {
        guard signsHeaders else { return }
        do throws(UntrustedMessage) {
            try verifiedHeaders(of: RawMessage(properties: copy.properties, body: copy.body))
                .checkDestination(exchange: route.exchange, routingKey: route.key, queues: [copy.routingKey])
        } catch {
            return
        }
        try signHeaders(of: &copy)
    }
}
