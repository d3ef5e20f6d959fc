/// Reads and adds single headers of encoded basic properties, without decoding the others.
package struct RawHeaders {
    private let bytes: [UInt8]
    private let table: Range<Int>?

    init(_ bytes: [UInt8], table: Range<Int>?) { (self.bytes, self.table) = (bytes, table) }

    package init(ofProperties bytes: [UInt8]) {
        var failure: AMQPFormatError?
        self.init(bytes, table: RawProperties(bytes, range: bytes.indices, failure: &failure).headers)
    }

    package func contains(_ name: String) -> Bool { position(of: name) != nil }

    /// Nil unless the header is a string.
    package func text(_ name: String) -> String? { range(ofText: name).map { AMQPTable.text(bytes, $0) } }

    /// The properties with a string header, which replaces one of the same name. Nil if they have no headers.
    package func setting(_ name: String, to text: String) -> [UInt8]? {
        var entry: [UInt8] = []
        guard let table, (try? AMQPTable.encodeEntry(name, text: text, into: &entry)) != nil else { return nil }
        let old = position(of: name)?.entry ?? table.upperBound..<table.upperBound
        var properties = bytes
        properties.replaceSubrange(old, with: entry)
        let size = UInt32(clamping: table.count - old.count + entry.count)
        BigEndian.patch(size, at: table.lowerBound - 4, in: &properties)
        return properties
    }

    func range(ofText name: String) -> Range<Int>? {
        guard let (entry, value) = position(of: name), bytes[value] == UInt8(ascii: "S") else { return nil }
        // The type's letter and the length come first.
        return value + 5..<entry.upperBound
    }

    private func position(of name: String) -> (entry: Range<Int>, value: Int)? {
        guard let table else { return nil }
        let (bytes, name) = (bytes, name.utf8)
        let span = bytes.span
        var at = table.lowerBound
        while at < table.upperBound {
            let start = at
            guard let key = try? AMQPTable.entryName(span, &at, table.upperBound),
                (try? AMQPFieldValue.read(span, &at, table.upperBound)) != nil
            else { return nil }
            if TaskMessage.equal(span.extracting(key), name.span) { return (start..<at, key.upperBound) }
        }
        return nil
    }
}
