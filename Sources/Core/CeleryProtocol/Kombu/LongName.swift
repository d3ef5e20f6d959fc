/// A name in a kombu message that is longer than AMQP's 255 bytes.
///
/// An AMQP table holds such an entry as `[name, value]` under an alias. `MessageJSON` restores it, so Python tasks and
/// copies in Redis have the original name.
enum LongName {
    private static let prefix = "chard-long-name-"

    /// The alias of a name. It ends with the name's FNV-1a hash, so that every copy of a message has the same alias.
    static func alias(of name: [UInt8]) -> String {
        let hash = name.reduce(0xcbf2_9ce4_8422_2325 as UInt64) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
        return prefix + String(hash, radix: 16)
    }

    /// The original entry, or nil if this entry is not an alias.
    static func entry(
        _ name: Range<Int>,
        _ value: AMQPFieldValue,
        in bytes: [UInt8]
    ) -> (name: String, value: CeleryValue)? {
        guard case .array(let pair) = value, bytes[name].starts(with: prefix.utf8) else { return nil }
        var offset = pair.lowerBound
        guard case .text(let original)? = try? AMQPFieldValue.read(bytes.span, &offset, pair.upperBound),
            bytes[name].elementsEqual(alias(of: Array(bytes[original])).utf8),
            let field = try? AMQPFieldValue.read(bytes.span, &offset, pair.upperBound),
            let restored = try? AMQPTable.celeryValue(field, bytes, restoringLongNames: true)
        else { return nil }
        return (AMQPTable.text(bytes, original), restored)
    }
}
