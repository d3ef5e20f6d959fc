/// Finds a message by its properties when it comes back.
///
/// RabbitMQ 4 sorts the headers of what it returns; the other properties stay as they were.
enum ReturnedProperties {
    static func match(_ sent: [UInt8], _ returned: [UInt8]) -> Bool {
        if sent == returned { return true }
        guard sent.count == returned.count, let headers = headers(in: sent), headers == Self.headers(in: returned)
        else { return false }
        return sent[..<headers.lowerBound] == returned[..<headers.lowerBound]
            && sent[headers.upperBound...] == returned[headers.upperBound...]
            && sum(sent[headers]) == sum(returned[headers])
    }

    /// Where the table's entries are; nil without any. AMQP 0-9-1, 4.2.6.1: flags, then the values, headers third.
    private static func headers(in properties: [UInt8]) -> Range<Int>? {
        guard properties.count > 2, properties[0] & 0x20 != 0 else { return nil }
        var start = 2
        for flag: UInt8 in [0x80, 0x40] where properties[0] & flag != 0 {
            guard start < properties.count else { return nil }
            start += 1 + Int(properties[start])
        }
        guard start + 4 <= properties.count else { return nil }
        let length = properties[start..<start + 4].reduce(0) { $0 << 8 | Int($1) }
        start += 4
        return length <= properties.count - start ? start..<start + length : nil
    }

    /// The same for the same entries in any order.
    private static func sum(_ bytes: ArraySlice<UInt8>) -> Int { bytes.reduce(0) { $0 + Int($1) } }
}
