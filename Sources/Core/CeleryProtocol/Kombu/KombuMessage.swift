/// A message as kombu stores it in Redis: one JSON object with a Base64 body, headers and properties.
///
/// The rest of Chard works with AMQP's basic properties. ``KombuReader`` and ``write`` convert between the two.
package enum KombuMessage {
    /// The header with a table of the properties for which AMQP has no field, or whose value does not fit its field.
    package static let propertiesHeader = "x-chard-kombu"
    /// The header that says why an entry is not a message. The body is then the unchanged entry.
    package static let malformedHeader = "x-chard-malformed"

    /// Splits an entry of Celery's hash `unacked`, which is `[message, exchange, routing key]`.
    package static func parts(ofRecord record: [UInt8]) -> (message: [UInt8], exchange: String, routingKey: String)? {
        var scanner = JSONScanner(record, range: record.indices, maxDepth: DecodingLimits().maxDepth)

        func nextString() throws(JSONError) -> String {
            guard try scanner.another(before: ASCII.closeBracket) else { throw scanner.error("too short") }
            if scanner.byte == ASCII.quote { return try scanner.string() }
            try scanner.word("null")
            return ""
        }

        do {
            try scanner.expect(ASCII.openBracket, "a list")
            scanner.skipSpace()
            let start = scanner.position
            try scanner.skipValue(depth: 1)
            let message = Array(record[start..<scanner.position])
            return (message, try nextString(), try nextString())
        } catch {
            return nil
        }
    }
}
