/// The top-level items of a printed tuple or list, such as `('ann', [1, 2])`. Any other text has no items.
struct PrintedTuple {
    /// The byte range of each item.
    private(set) var items: [Range<Int>] = []
    /// False if the text is truncated or ambiguous. The last item is then all the remaining text.
    private(set) var isComplete = true

    init(_ bytes: [UInt8]) {
        guard let first = bytes.first, "([".utf8.contains(first) else { return }

        var start = 1
        while true {
            while start < bytes.count, bytes[start] == UInt8(ascii: " ") { start += 1 }
            guard start < bytes.count else { return }

            guard let end = Self.endOfItem(in: bytes, from: start) else {
                items.append(start..<bytes.count)
                isComplete = false
                return
            }
            if start < end { items.append(start..<end) }
            start = end + 1
        }
    }

    /// The index of the comma or the final bracket that ends an item, or nil if there is none.
    private static func endOfItem(in bytes: [UInt8], from start: Int) -> Int? {
        var depth = 0
        var index = start
        while index < bytes.count {
            let byte = bytes[index]
            if "'\"".utf8.contains(byte) {
                guard let closingQuote = endOfString(in: bytes, from: index) else { return nil }
                index = closingQuote
            } else if "([{<".utf8.contains(byte) {
                depth += 1
            } else if depth > 0 {
                if ")]}>".utf8.contains(byte) { depth -= 1 }
            } else {
                let isFinalBracket = index == bytes.count - 1 && ")]".utf8.contains(byte)
                if byte == UInt8(ascii: ",") || isFinalBracket { return index }
            }
            index += 1
        }
        return nil
    }

    /// The index of the quote that closes the one at `start`, or nil if it is missing or uncertain.
    private static func endOfString(in bytes: [UInt8], from start: Int) -> Int? {
        let quote = bytes[start]
        var index = start + 1
        while index < bytes.count {
            if bytes[index] == quote { return index }

            let isEscapedQuote = bytes[index] == UInt8(ascii: "\\") && bytes.dropFirst(index + 1).first == quote
            index += isEscapedQuote ? 2 : 1
            // Celery does not escape backslashes, so before a separator this may be a string that ends with one.
            if isEscapedQuote, index < bytes.count, ",)]}:".utf8.contains(bytes[index]) { return nil }
        }
        return nil
    }
}
