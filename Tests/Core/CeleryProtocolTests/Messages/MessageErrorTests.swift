import OrderedCollections
import Testing

@testable import CeleryProtocol

/// What is said of messages that are none.
struct MessageErrorTests {
    private func reason(_ body: String, contentType: String?) -> String? {
        var properties = BasicProperties()
        properties.contentType = contentType
        properties.headers = ["task": "a", "id": "1"]
        guard let head = try? properties.encoded() else { return nil }
        // Behind another message in the same buffer.
        let before = Array(repeating: UInt8(ascii: "x"), count: 100)
        let bytes = before + head + Array(body.utf8)
        do throws(MessageError) {
            _ = try TaskMessage.decode(
                properties: 100..<100 + head.count,
                body: 100 + head.count..<bytes.count,
                in: bytes,
                deliveryInfo: DeliveryInfo(exchange: "", routingKey: "q")
            )
            return nil
        } catch {
            return error.reason
        }
    }

    @Test func thePlaceIsThatInTheBody() {
        #expect(reason("[[1,], {}, {}]", contentType: "application/json")?.contains("at byte 4:") == true)
        #expect(reason("{\"a\": nul}", contentType: "application/json")?.contains("at byte 6:") == true)
    }

    @Test func aMissingTypeIsNamed() {
        #expect(reason("[[], {}, {}]", contentType: nil)?.contains("no content type") == true)
        #expect(reason("[]", contentType: "application/json")?.contains("no content type") == false)
    }
}
