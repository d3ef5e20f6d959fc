import OrderedCollections
import Testing

@testable import CeleryProtocol

struct MessageJSONTests {
    private let info = DeliveryInfo(exchange: "e\"", routingKey: "k", redelivered: true)

    private func properties(_ headers: CeleryMap, type: String = "application/json") throws -> [UInt8] {
        var properties = BasicProperties()
        properties.contentType = type
        properties.priority = 3
        properties.headers = headers
        return try properties.encoded()
    }

    private func json(_ bytes: [UInt8]) throws -> CeleryValue {
        var json: [UInt8] = []
        MessageJSON.write(properties: bytes.indices, in: bytes, info, into: &json)
        return try JSONParser.parse(json)
    }

    @Test func headersAndPropertiesSurviveButChardsOwnHeadersDoNot() throws {
        let headers: CeleryMap = ["task": "a", "q\"uote": "é\n\\", "none": nil, "deep": ["n": [1, 2.5, true]]]
        let bytes = try properties(headers.merging(["x-chard-again": true]) { $1 })
        let expected: CeleryValue = [
            .map(headers), ["content_type": "application/json", "priority": 3], "e\"", "k", true,
        ]
        #expect(try json(bytes) == expected)
    }

    @Test func damagedPropertiesStillGiveValidJSON() throws {
        let bytes = try properties(["task": "a", "id": "b", "deep": ["n": [1]]])
        for position in bytes.indices {
            var damaged = bytes
            damaged[position] ^= 0xFF
            #expect(try json(damaged).arrayValue?.count == 5)
            #expect(try json(Array(bytes[..<position])).arrayValue?.count == 5)
        }
    }

    @Test func onlyTasksOfAnotherRuntimeMayHaveOpaqueBodies() throws {
        var accept = AcceptContent.json
        accept.opaqueTypes = [ContentType.pickle.mime]
        accept.nativeTasks = ["swift"]
        func decode(_ task: CeleryValue, _ type: ContentType) throws -> TaskMessage {
            let head = try properties(["task": task, "id": "1"], type: type.mime)
            let body = head.count..<head.count + 2
            return try TaskMessage.decode(
                properties: head.indices,
                body: body,
                in: head + [0x80, 0x04],
                deliveryInfo: info,
                accept: accept
            )
        }
        #expect(try decode("python", .pickle).isOpaque)
        #expect(throws: MessageError.self) { try decode("swift", .pickle) }
        #expect(throws: MessageError.self) { try decode("python", .msgpack) }
    }
}
