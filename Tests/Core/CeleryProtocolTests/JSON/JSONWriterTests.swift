import Testing

@testable import CeleryProtocol

@Suite struct JSONWriterTests {
    @Test func writesTheTextThatPythonWrites() throws {
        for value in try PythonFixture.load().values {
            let parsed = try JSONParser.parse(Array(value.json.utf8))
            #expect(String(decoding: JSONWriter.bytes(parsed), as: UTF8.self) == value.json)
        }
    }

    /// Texts are looked through in parts.
    @Test func escapesWhateverTheTextsLength() {
        for length in 0..<40 {
            for (odd, escaped) in [("\"", "\\\""), ("\\", "\\\\"), ("\n", "\\n"), ("\u{7F}", "\\u007f"), ("é", "\\u00e9")] {
                for place in [0, length / 2, length] {
                    let (head, tail) = (String(repeating: "~", count: place), String(repeating: " ", count: length - place))
                    let text = String(decoding: JSONWriter.bytes(.string(head + odd + tail)), as: UTF8.self)
                    #expect(text == "\"\(head)\(escaped)\(tail)\"")
                }
            }
        }
    }

    @Test func printsFloatsAsPythonDoes() throws {
        for pair in try PythonFixture.load().floats {
            let bits = try #require(Int64(pair[0]))
            let value = Double(bitPattern: UInt64(bitPattern: bits))
            #expect(PythonFloat.text(value) == pair[1])
            #expect(try JSONParser.parse(Array(pair[1].utf8)) == .double(value))
        }
    }

    /// Times are printed on a way of their own.
    @Test func timesHaveAsFewDigitsAsPossible() {
        var numbers = MessageFuzzTests.Numbers(state: 4)
        for _ in 0..<5_000 {
            let value = Double(numbers.next() >> UInt64.random(in: 14..<63, using: &numbers) + 1) / 1e9
            let text = PythonFloat.text(value)
            let digits = { (text: String) in text.prefix { $0 != "e" }.filter(\.isNumber).drop { $0 == "0" }.count }
            #expect(Double(text) == value)
            #expect(digits(text) <= digits(value.description), "\(text)")
        }
    }

    @Test func printsIntegersOfEverySize() {
        for value in [0, 9, 10, -1, -10, .max, .min, 1_000_000_000_000_000_000, 999_999_999_999_999_999] {
            #expect(JSONWriter.bytes(.int(value)) == Array(String(value).utf8))
        }
        var bytes: [UInt8] = []
        JSONWriter.append(magnitude: .max, to: &bytes)
        #expect(bytes == Array("18446744073709551615".utf8))
    }
}
