/// Converts JSON to AMQP field tables without building values in between.
extension JSONScanner {
    /// Headers that Chard reads as text, and that kombu writes as an envelope if the sender gave a UUID or a date.
    private static let textHeaders = ["id", "root_id", "parent_id", "group", "eta", "expires"]

    /// Goes past the opening brace. True if a member follows.
    mutating func openObject() throws(JSONError) -> Bool {
        try expect(ASCII.openBrace, "an object")
        return first(before: ASCII.closeBrace)
    }

    /// Whether the bytes in `range` are exactly `text`.
    @inline(__always)
    func holds(_ text: String, at range: Range<Int>) -> Bool {
        guard range.count == text.utf8.count, range.upperBound <= end else { return false }
        var index = range.lowerBound
        for letter in text.utf8 {
            guard bytes[index] == letter else { return false }
            index &+= 1
        }
        return true
    }

    /// Whether the bytes at the current position begin with `text`.
    @inline(__always)
    private func isAt(_ text: String) -> Bool {
        holds(text, at: position..<position + text.utf8.count)
    }

    /// Appends the string at the current position without its escapes, and returns where it is in `output`.
    mutating func appendString(to output: inout [UInt8]) throws(JSONError) -> Range<Int> {
        let quote = position
        let start = output.count
        if try skipString() {
            output += bytes[quote &+ 1..<position &- 1]
        } else {
            position = quote
            output += try string().utf8
        }
        return start..<output.count
    }

    /// Reads any value as Python's `int` would; 0 if that fails. A fraction is limited to the range of a priority.
    mutating func lenientInt() throws(JSONError) -> Int {
        if let number = plainInt() { return number }
        let start = position
        try skipValue(depth: 2)
        return switch try? JSONParser.parse(bytes, range: start..<position) {
        case .int(let number)?: number
        case .string(let text)?: Int(text) ?? 0
        case .double(let number)? where number.isFinite: Int(max(0, min(number, Double(UInt8.max))))
        default: 0
        }
    }

    /// Reads one of kombu's envelopes. Nil, without moving, for anything else.
    mutating func envelope() throws(JSONError) -> CeleryValue? {
        let start = position
        guard isAt(#"{"__type__""#) else { return nil }
        try skipValue(depth: 1)
        if let value = try? JSONParser.parse(bytes, range: start..<position) { return value }
        position = start
        return nil
    }

    /// Appends the members of the object at the current position.
    mutating func appendEntries(to table: inout [UInt8], depth: Int) throws(JSONError) {
        var hasMore = try openObject()
        while hasMore {
            try appendEntry(to: &table, depth: depth)
            hasMore = try another(before: ASCII.closeBrace)
        }
    }

    /// Appends the object member at the current position as a table entry: a length byte, the name and the value.
    mutating func appendEntry(to table: inout [UInt8], depth: Int) throws(JSONError) {
        guard byte == ASCII.quote else { throw error("expected a property name in double quotes") }
        table.append(0)
        let name = try appendString(to: &table)
        skipSpace()
        try expect(ASCII.colon, "':'")
        skipSpace()
        guard let length = UInt8(exactly: name.count) else {
            return try finishLongEntry(name, in: &table, depth: depth)
        }
        table[name.lowerBound - 1] = length
        if depth == 0, byte == ASCII.openBrace, Self.isTextHeader(table[name]) {
            let start = position
            if let text = try envelope()?.headerText { return AMQPTable.appendText(text.utf8, into: &table) }
            position = start
        }
        try appendValue(to: &table, depth: depth)
    }

    private static func isTextHeader(_ name: ArraySlice<UInt8>) -> Bool {
        textHeaders.contains { name.elementsEqual($0.utf8) }
    }

    /// Replaces the name at the end of the table with its alias, and appends the value. See `LongName`.
    private mutating func finishLongEntry(_ range: Range<Int>, in table: inout [UInt8], depth: Int) throws(JSONError) {
        try check(depth: depth + 1)
        let name = Array(table[range])
        let alias = LongName.alias(of: name).utf8
        table.removeLast(name.count + 1)
        table.append(UInt8(alias.count))
        table += alias
        let start = openBlock(UInt8(ascii: "A"), in: &table)
        AMQPTable.appendText(name, into: &table)
        try appendValue(to: &table, depth: depth + 1)
        closeBlock(start, in: &table)
    }

    /// Appends any value after its AMQP type tag: `S` string, `V` null, `t` Boolean, `A` array, `F` table, `d` double.
    private mutating func appendValue(to table: inout [UInt8], depth: Int) throws(JSONError) {
        switch byte {
        case ASCII.quote:
            let start = openBlock(UInt8(ascii: "S"), in: &table)
            _ = try appendString(to: &table)
            closeBlock(start, in: &table)
        case ASCII.lowerN:
            try word("null")
            table.append(UInt8(ascii: "V"))
        case ASCII.lowerT, ASCII.lowerF:
            let isTrue = byte == ASCII.lowerT
            try word(isTrue ? "true" : "false")
            table.append(UInt8(ascii: "t"))
            table.append(isTrue ? 1 : 0)
        case ASCII.openBracket:
            try check(depth: depth + 1)
            position &+= 1
            let start = openBlock(UInt8(ascii: "A"), in: &table)
            if first(before: ASCII.closeBracket) {
                repeat { try appendValue(to: &table, depth: depth + 1) } while try another(before: ASCII.closeBracket)
            }
            closeBlock(start, in: &table)
        case ASCII.openBrace:
            try appendObject(to: &table, depth: depth + 1)
        default:
            if let number = plainInt() { return AMQPTable.appendInteger(number, into: &table) }
            switch try number() {
            case .int(let number): AMQPTable.appendInteger(number, into: &table)
            case .bigInt(let digits): AMQPTable.appendText(digits.utf8, into: &table)
            case .double(let number):
                table.append(UInt8(ascii: "d"))
                BigEndian.append(number.bitPattern, to: &table)
            }
        }
    }

    /// Envelopes stay tables, so that Python gets their types back. Only binary data has a form of its own in AMQP.
    private mutating func appendObject(to table: inout [UInt8], depth: Int) throws(JSONError) {
        try check(depth: depth)
        let brace = position
        if isAt(#"{"__type__": "base64""#), case .bytes(let data)? = try envelope() {
            return AMQPTable.appendText(data, into: &table)
        }
        position = brace
        let start = openBlock(UInt8(ascii: "F"), in: &table)
        try appendEntries(to: &table, depth: depth)
        closeBlock(start, in: &table)
    }

    /// Appends a type tag and room for a length. Returns the start of the content, which `closeBlock` needs.
    @inline(__always)
    private func openBlock(_ type: UInt8, in table: inout [UInt8]) -> Int {
        table.append(type)
        BigEndian.append(UInt32(0), to: &table)
        return table.count
    }

    /// Fills in the length of the block that began at `start`. A Redis value has at most 512 MB, so 32 bits suffice.
    @inline(__always)
    private func closeBlock(_ start: Int, in table: inout [UInt8]) {
        BigEndian.patch(UInt32(clamping: table.count - start), at: start - 4, in: &table)
    }
}

extension CeleryValue {
    /// The text that the value would have as a header on RabbitMQ.
    var headerText: String? {
        switch self {
        case .uuid(let hex): PythonUUID.hyphenated(hex)
        case .datetime(let text): text
        default: nil
        }
    }
}
