import CeleryProtocol
import OrderedCollections
import Testing

/// Messages of other clients that Celery's worker rejects, and keys that only Swift takes as equal.
@Suite struct MessageVariantTests {
    struct Counts: Decodable {
        var counts: [String: Int]
    }

    static let variants = [
        ("application/json; charset=utf-8", "[[], {}, null]", true),
        ("Application/JSON;charset=\"UTF-8\"", "[[], {}, null]", true),
        ("application/json", "[[], [], []]", true),
        ("application/json", "[null, null, null]", true),
        ("application/json", #"{"task": "t", "id": "1", "args": null, "kwargs": []}"#, false),
    ]
    static let equivalentKeys = "{\"\u{e9}\": 1, \"e\u{301}\": 2}"

    private func decode(
        _ type: String,
        _ body: [UInt8],
        hasHeaders: Bool = true,
        besidePython swiftTasks: Set<String>? = nil
    ) throws -> TaskMessage {
        var properties = BasicProperties()
        properties.contentType = type
        properties.headers = hasHeaders ? ["task": "t", "id": "1"] : [:]
        var accept = try AcceptContent(["json", "msgpack", "yaml"])
        if let swiftTasks {
            accept.opaqueTypes = ["application/x-python-serialize"]
            accept.nativeTasks = swiftTasks
        }
        let head = try properties.encoded()
        return try TaskMessage.decode(
            properties: 0..<head.count,
            body: head.count..<head.count + body.count,
            in: head + body,
            deliveryInfo: DeliveryInfo(exchange: "", routingKey: "q", redelivered: false),
            accept: accept,
            limits: DecodingLimits().exact
        )
    }

    @Test(arguments: variants)
    func onlyASwiftTaskAcceptsAVariant(type: String, body: String, hasHeaders: Bool) throws {
        for swiftTasks in [nil, Set(["t"])] {
            let values = try decode(type, Array(body.utf8), hasHeaders: hasHeaders, besidePython: swiftTasks).body
                .values()
            #expect(values.args.isEmpty && values.kwargs.isEmpty)
        }
        #expect(throws: MessageError.self) {
            try decode(type, Array(body.utf8), hasHeaders: hasHeaders, besidePython: [])
        }
    }

    @Test(arguments: [("application/json; charset=latin-1", "[[], {}, null]"), ("application/json", "[[], [1], null]")])
    func aVariantThatWouldNeedAGuessIsRejected(type: String, body: String) {
        #expect(throws: MessageError.self) { try decode(type, Array(body.utf8)) }
    }

    @Test(arguments: [equivalentKeys, #"{"\u00e9": 1, "e\u0301": 2}"#])
    func aSwiftTaskRejectsKeysThatItWouldMerge(map: String) throws {
        let body = try decode("application/json", Array("[[\(map)], {}, null]".utf8)).body
        let error = #expect(throws: JSONError.self) {
            try ArgumentsDecoder.decode(Counts.self, from: body, taskName: "t")
        }
        #expect(error?.reason.contains("Unicode normalization") == true)
    }

    @Test func bodiesThatAreParsedAtOnceRejectThemOnlyForSwift() throws {
        let packed: [UInt8] = [0x93, 0x90, 0x82, 0xA2, 0xC3, 0xA9, 1, 0xA3, 0x65, 0xCC, 0x81, 2, 0xC0]
        let legacy = Array(#"{"task": "t", "id": "1", "kwargs": \#(Self.equivalentKeys)}"#.utf8)
        for (type, body, hasHeaders) in [("application/x-msgpack", packed, true), ("application/json", legacy, false)] {
            #expect(throws: MessageError.self) { try decode(type, body, hasHeaders: hasHeaders) }
            #expect(try decode(type, body, hasHeaders: hasHeaders, besidePython: []).task == "t")
        }
    }

    @Test func argumentsArePrintedForASenderThatDoesNot() throws {
        let message = try decode("application/json", Array(#"[[7, "tea"], {"limit": 3}, null]"#.utf8))
        #expect(message.printedArguments == ("(7, 'tea')", "{'limit': 3}"))
    }

    @Test func aRepeatedKeyStillTakesItsLastValue() throws {
        let body = try decode("application/json", Array("[[{\"\u{e9}\": 1, \"\u{e9}\": 2}], {}, null]".utf8)).body
        #expect(try ArgumentsDecoder.decode(Counts.self, from: body, taskName: "t").counts == ["\u{e9}": 2])
    }
}
