import CeleryProtocol
import ChardCrypto
import ChardIO
import OrderedCollections

/// The values that the second signature of strict mode covers. `python/chard_worker/signing.py` writes the same format.
///
/// The header has three base64 fields, separated by dots: the signer, an AMQP table with these values, and the
/// signature. The table contains a copy of the headers, so that no two programs have to agree on a canonical encoding.
package struct SignedHeaders: Sendable {
    package static let name = "x-chard-signature"
    /// The prefix of the signed bytes. No serializer's output starts like this, so the signature is never valid for a
    /// body.
    static let context = [0xFF] + Array("chard-headers-1\0".utf8)

    /// An upper bound for `until`, far in the future, which keeps arithmetic on the times from overflowing.
    private static let maxTime = 1 << 40

    /// Headers that brokers and workers add or change on the way.
    private static let transitPrefixes = [
        "x-chard-", "x-death", "x-first-death-", "x-last-death-", "x-opt-", "x-shovelled",
    ]
    private static let transitNames: Set<String> = [
        "x-delivery-count", "x-acquired-count", "x-received-from", "x-routed-by", "timestamp_in_ms", "chard-route",
        "CC", "BCC", "redelivered",
    ]

    /// A value that is unique to each published message, including a worker's copy of a message.
    package let nonce: String
    /// When the message was signed, in seconds since 1970.
    package let time: Int
    /// Until when the message is accepted, in seconds since 1970.
    package let until: Int
    let exchange: String
    let routingKey: String
    /// The digest of the body as it was sent, together with `reply_to` and `correlation_id`.
    private let content: CeleryValue
    private let headers: CeleryMap

    init(_ properties: BasicProperties, body: [UInt8], exchange: String, routingKey: String, lifetime: Duration) {
        let eta = properties.headers?["eta"]?.stringValue.flatMap(Timestamp.init(iso:))?.secondsSince1970
        nonce = TaskID.make()
        time = Int(WallClock.seconds)
        until = max(time, Int(eta ?? 0)) + Int(lifetime.components.seconds)
        self.exchange = exchange
        self.routingKey = routingKey
        content = Self.content(properties, body)
        headers = Self.protected(properties.headers ?? [:])
    }

    /// Reads the header without verifying it.
    static func parse(_ header: CeleryValue?) -> (values: SignedHeaders, table: [UInt8], signature: MessageSignature)? {
        let texts = header?.stringValue?.utf8.split(separator: UInt8(ascii: "."), maxSplits: 2) ?? []
        let fields = texts.compactMap { [UInt8](base64: $0) }
        guard fields.count == 3 else { return nil }

        // The table's entries follow its 4-byte length.
        let table = fields[1]
        guard table.count >= 4, let map = try? AMQPTable.decode(table, range: 4..<table.count),
            let values = SignedHeaders(map)
        else { return nil }

        let signature = MessageSignature(signer: String(decoding: fields[0], as: UTF8.self), bytes: fields[2])
        return (values, table, signature)
    }

    /// Reads the signed headers of a message that a strict worker has decoded, and therefore verified.
    package init?(_ message: TaskMessage) {
        guard let parsed = Self.parse(message.properties.headers?[Self.name]) else { return nil }
        self = parsed.values
    }

    private init?(_ map: CeleryMap) {
        guard let nonce = map["nonce"]?.stringValue,
            let time = map["time"]?.intValue,
            let until = map["until"]?.intValue,
            let exchange = map["exchange"]?.stringValue,
            let key = map["routing_key"]?.stringValue,
            let content = map["content"],
            let headers = map["headers"]?.mapValue
        else { return nil }
        guard time >= 0, until >= time, until < Self.maxTime else { return nil }

        self.nonce = nonce
        self.time = time
        self.until = until
        self.exchange = exchange
        routingKey = key
        self.content = content
        self.headers = Self.protected(headers)
    }

    /// Encodes the values as the AMQP table that is signed.
    func table() throws(AMQPFormatError) -> [UInt8] {
        let map: CeleryMap = [
            "nonce": .string(nonce),
            "time": .int(time),
            "until": .int(until),
            "exchange": .string(exchange),
            "routing_key": .string(routingKey),
            "content": content,
            "headers": .map(headers),
        ]
        var table: [UInt8] = []
        try AMQPTable.encode(map, into: &table)
        return table
    }

    /// Throws if a received message differs from what was signed.
    func compare(with properties: BasicProperties, body: [UInt8]) throws(UntrustedMessage) {
        guard content == Self.content(properties, body) else {
            throw UntrustedMessage("its body, reply_to or correlation_id was changed after it was signed")
        }
        let received = Self.protected(properties.headers ?? [:])
        let names = Array(headers.keys) + received.keys
        guard let name = names.first(where: { headers[$0] != received[$0] }) else { return }
        throw UntrustedMessage("its header \(UntrustedMessage.quoted(name)) was changed after it was signed")
    }

    /// Throws if the message was signed for another destination than the one that it has reached.
    ///
    /// - Parameter queues: The names of the queue that the message was taken from.
    package func checkDestination(exchange: String, routingKey: String, queues: [String]) throws(UntrustedMessage) {
        if self.exchange.isEmpty {
            guard !queues.contains(self.routingKey) else { return }
            throw UntrustedMessage("it was signed for the queue \(UntrustedMessage.quoted(self.routingKey))")
        }

        // Celery's delayed delivery passes a message from one exchange to the next.
        let isDelayed = [exchange, self.exchange].allSatisfy { $0.hasPrefix("celery_delayed_") }
        if routingKey == self.routingKey, exchange == self.exchange || isDelayed { return }

        let signedExchange = UntrustedMessage.quoted(self.exchange)
        let signedKey = UntrustedMessage.quoted(self.routingKey)
        throw UntrustedMessage("it was signed for the exchange \(signedExchange) and key \(signedKey)")
    }

    private static func content(_ properties: BasicProperties, _ body: [UInt8]) -> CeleryValue {
        [
            .string(Digest.hex(Digest.sha256(body))),
            .string(properties.replyTo ?? ""),
            .string(properties.correlationID ?? ""),
        ]
    }

    /// The headers that the signature protects, which are all except those that change in transit.
    private static func protected(_ headers: CeleryMap) -> CeleryMap {
        headers.filter { name, _ in
            !transitNames.contains(name) && !transitPrefixes.contains { name.hasPrefix($0) }
        }
    }
}
