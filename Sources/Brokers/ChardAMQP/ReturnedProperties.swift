/// Compares the encoded properties of a returned message with those of a message that was sent.
///
/// RabbitMQ 4 sorts the headers of a message that it returns, and leaves the other properties unchanged.
enum ReturnedProperties {
    // The bits in the first byte of the property flags (AMQP 0-9-1, 4.2.6.1).
    private static let contentTypeFlag: UInt8 = 0x80
    private static let contentEncodingFlag: UInt8 = 0x40
    private static let headersFlag: UInt8 = 0x20

    /// Whether the properties are equal, apart from the order of the headers.
    static func match(_ sent: [UInt8], _ returned: [UInt8]) -> Bool {
        if sent == returned { return true }
        guard sent.count == returned.count, let headers = headers(in: sent), headers == Self.headers(in: returned)
        else { return false }
        return sent[..<headers.lowerBound] == returned[..<headers.lowerBound]
            && sent[headers.upperBound...] == returned[headers.upperBound...]
            && checksum(sent[headers]) == checksum(returned[headers])
    }

    /// The range of the header table's entries, or nil if there is no valid table.
    private static func headers(in properties: [UInt8]) -> Range<Int>? {
        guard properties.count > 2, properties[0] & headersFlag != 0 else { return nil }

        // The table follows two bytes of flags and up to two short strings.
        var start = 2
        for flag in [contentTypeFlag, contentEncodingFlag] where properties[0] & flag != 0 {
            guard start < properties.count else { return nil }
            start += 1 + Int(properties[start])
        }

        guard start + 4 <= properties.count else { return nil }
        let length = properties[start..<start + 4].reduce(0) { $0 << 8 | Int($1) }
        start += 4
        return length <= properties.count - start ? start..<start + length : nil
    }

    /// A checksum that does not depend on the order of the entries.
    private static func checksum(_ bytes: ArraySlice<UInt8>) -> Int { bytes.reduce(0) { $0 + Int($1) } }
}
