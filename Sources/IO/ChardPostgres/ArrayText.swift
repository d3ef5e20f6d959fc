/// Builds an array in PostgreSQL's input syntax (manual, §8.15.2), so that one parameter can carry many rows.
package struct ArrayText {
    private var bytes: [UInt8] = [UInt8(ascii: "{")]

    package init() {}

    /// The array as a statement's parameter.
    package var value: PostgresValue { .text(String(decoding: bytes + [UInt8(ascii: "}")], as: UTF8.self)) }

    package mutating func append(_ text: String?) {
        guard let text else { return appendPlain("NULL") }
        appendQuoted(text.utf8.span)
    }

    package mutating func append(_ text: some Collection<UInt8>) {
        let text = Array(text)
        appendQuoted(text.span)
    }

    private mutating func appendQuoted(_ text: Span<UInt8>) {
        appendSeparator()
        bytes.append(UInt8(ascii: "\""))
        // U+0000 is dropped, because PostgreSQL strings cannot contain it. JSON is not affected, since it escapes it.
        for index in text.indices where text[index] != 0 {
            let byte = text[index]
            if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") { bytes.append(UInt8(ascii: "\\")) }
            bytes.append(byte)
        }
        bytes.append(UInt8(ascii: "\""))
    }

    package mutating func append(json: [UInt8]?) {
        if let json { append(json) } else { appendPlain("NULL") }
    }

    package mutating func append(_ number: Int?) { appendPlain(number.map(String.init) ?? "NULL") }

    package mutating func append(_ flag: Bool) { appendPlain(flag ? "t" : "f") }

    private mutating func appendPlain(_ text: String) {
        appendSeparator()
        bytes += text.utf8
    }

    private mutating func appendSeparator() {
        let hasElements = bytes.count > 1
        if hasElements { bytes.append(UInt8(ascii: ",")) }
    }

    package static func of(_ texts: some Sequence<String>) -> PostgresValue {
        var array = ArrayText()
        for text in Array(texts) { array.append(text) }
        return array.value
    }

    package static func of(_ numbers: some Sequence<Int>) -> PostgresValue { .text(text(numbers)) }

    /// The text of an array of numbers, such as `{1,2,3}`.
    package static func text(_ numbers: some Sequence<Int>) -> String {
        "{\(Array(numbers).map { String($0) }.joined(separator: ","))}"
    }
}
