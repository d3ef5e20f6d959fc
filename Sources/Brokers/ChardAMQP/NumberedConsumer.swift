/// A consumer tag of the form `#NUMBER NAME`. Its deliveries have the number, which saves a lookup for each of them.
package enum NumberedConsumer {
    package static func tag(_ name: String, number: UInt16) -> String { "#\(number) \(name)" }

    /// The number in a consumer tag, or 0 if the tag has another form.
    package static func number(in tag: some Collection<UInt8>) -> UInt16 {
        guard tag.first == UInt8(ascii: "#") else { return 0 }
        let digits = tag.dropFirst().prefix { $0 != UInt8(ascii: " ") }
        return UInt16(String(decoding: digits, as: UTF8.self)) ?? 0
    }
}
