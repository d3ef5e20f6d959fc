/// Arrays in PostgreSQL's input syntax (manual, §8.15.2), as one parameter for many rows.
package struct ArrayText {
    private var bytes: [UInt8] = [UInt8(ascii: "{")]

    package init() {}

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
        separate()
        bytes.append(UInt8(ascii: "\""))
        // PostgreSQL strings cannot contain U+0000. JSON escapes it.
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
        separate()
        bytes += text.utf8
    }

    private mutating func separate() { if bytes.count > 1 { bytes.append(UInt8(ascii: ",")) } }

    package static func of(_ texts: some Sequence<String>) -> PostgresValue {
        var array = ArrayText()
        for text in Array(texts) { array.append(text) }
        return array.value
    }

    package static func of(_ numbers: some Sequence<Int>) -> PostgresValue { .text(text(numbers)) }

    package static func text(_ numbers: some Sequence<Int>) -> String {
        "{\(Array(numbers).map { String($0) }.joined(separator: ","))}"
    }
}
