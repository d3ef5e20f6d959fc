/// Reads and adds single headers of encoded basic properties, without decoding the others.
package struct RawHeaders {
    /// The size of the type tag and the length that precede a string in a table.
    private static var stringPrefixSize: Int { 5 }

    private let bytes: [UInt8]
    /// The range of the header table's entries, or nil if the properties have no headers.
    private let table: Range<Int>?

    init(_ bytes: [UInt8], table: Range<Int>?) {
        self.bytes = bytes
        self.table = table
    }

    package init(ofProperties bytes: [UInt8]) {
        var failure: AMQPFormatError?
        self.init(bytes, table: RawProperties(bytes, range: bytes.indices, failure: &failure).headers)
    }

    package func contains(_ name: String) -> Bool { position(of: name) != nil }

    /// The value of a header, or nil unless it is a string.
    package func text(_ name: String) -> String? { range(ofText: name).map { AMQPTable.text(bytes, $0) } }

    /// Returns the properties with a string header added or replaced, or nil if they have no header table.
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

    /// The range of a string header's characters.
    func range(ofText name: String) -> Range<Int>? {
        guard let (entry, value) = position(of: name), bytes[value] == UInt8(ascii: "S") else { return nil }
        return value + Self.stringPrefixSize..<entry.upperBound
    }

    /// The range of a header's whole entry, and the offset of its value's type tag.
    private func position(of name: String) -> (entry: Range<Int>, value: Int)? {
        guard let table else { return nil }
        let bytes = bytes
        let name = name.utf8
        let span = bytes.span
        var offset = table.lowerBound
        while offset < table.upperBound {
            let start = offset
            guard let key = try? AMQPTable.entryName(span, &offset, table.upperBound),
                (try? AMQPFieldValue.read(span, &offset, table.upperBound)) != nil
            else { return nil }
            if TaskMessage.equal(span.extracting(key), name.span) { return (start..<offset, key.upperBound) }
        }
        return nil
    }
}
