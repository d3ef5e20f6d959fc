import CeleryProtocol
import ChardTestRandom
import Testing

/// A quote is escaped also where Swift sees it as part of another `Character`.
struct QuotingTests {
    @Test func reprEscapesEveryQuote() {
        for text in ClusteredText.samples(around: "'") {
            let content = text.utf8.flatMap { $0 == UInt8(ascii: "'") ? Array("\\'".utf8) : [$0] }
            let printed = PythonRepr.repr(.array([.string(text)]), maxLength: 1000)
            #expect(Array(printed.utf8) == Array("['".utf8) + content + Array("']".utf8))
        }
    }

    @Test func jsonKeepsEveryByte() throws {
        for text in ClusteredText.samples(around: "\"\\\r\n\0") {
            let read = try JSONParser.parse(JSONWriter.bytes(.string(text))).stringValue
            #expect(read.map { Array($0.utf8) } == Array(text.utf8))
        }
    }
}
