import CeleryProtocol
import OrderedCollections
import Testing

/// Inputs that `make fuzz` has found, reduced to what matters.
@Suite struct FuzzFindingTests {
    /// A short string that is not UTF-8, and that replacement characters would make longer than 255 bytes.
    private let invalid = [200] + [UInt8](repeating: 0xC2, count: 200)

    @Test func truncatedPropertiesWithAnInvalidContentTypeAreDeadLettered() throws {
        let bytes = [0xC0, 0] + invalid
        let letter = try TaskPublication.deadLetter(
            properties: bytes.indices,
            body: 0..<0,
            in: bytes,
            routingKey: "dead",
            headers: [:]
        )
        #expect(try BasicProperties(decoding: letter.properties).headers?["x-chard-properties"] == .bytes(bytes))
    }

    /// Delays and retries copy the properties.
    @Test func anInvalidHeaderNameAndCorrelationIDCanBeWrittenAgain() throws {
        let table = [0, 0, 0, 202] + invalid + [UInt8(ascii: "V")]
        let properties = try BasicProperties(decoding: [0x24, 0] + table + invalid)
        let copy = try BasicProperties(decoding: properties.encoded())
        let repaired = String(repeating: "?", count: 200)
        #expect(copy.correlationID == repaired)
        #expect(copy.headers == [repaired: nil])
    }
}
