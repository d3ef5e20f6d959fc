import CeleryProtocol
import OrderedCollections
import Testing

/// kombu's JSON messages, as they are stored in Redis.
@Suite struct KombuMessageTests {
    /// Written by Celery 5.7 for a UUID as the task's ID, headers of several types, and a custom property.
    private static let sample = #"""
        {"body": "W1sxLCAiXHUwMGU5Il0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJ\#
        jaG9yZCI6IG51bGx9XQ==", "content-encoding": "utf-8", "content-type": "application/json", "headers": {"lang":
        "py", "task": "shop.pay", "id": {"__type__": "uuid", "__value__": {"hex": "11111111222243338444555555555555"}},
        "shadow": null, "eta": null, "expires": "2026-12-29T17:54:42.440110+00:00", "retries": 0, "timelimit": [null,
        null], "argsrepr": "(1, '\u00e9')", "kwargsrepr": "{}", "stamps": {}, "when": {"__type__": "datetime",
        "__value__": "2026-01-02T03:04:05"}, "raw": {"__type__": "base64", "__value__": "/wA="}, "n": [1.5,
        1099511627776, {"a": null}]}, "properties": {"correlation_id": {"__type__": "uuid", "__value__": {"hex":
        "11111111222243338444555555555555"}}, "reply_to": "a11e4417", "tenant": {"id": 7}, "delivery_mode": 2,
        "expiration": "60000", "delivery_info": {"exchange": "shop", "routing_key": "pay"}, "priority": 4,
        "body_encoding": "base64", "delivery_tag": "3bdb75a9-8ea6-4671-a4a4-d614454284f0"}}
        """#

    private struct Read {
        var bytes: [UInt8] = [1, 2, 3]
        let parts: KombuReader.Parts

        init(_ json: some Sequence<UInt8>) {
            var reader = KombuReader()
            parts = reader.append(Array(json), from: "queue", to: &bytes)
        }

        var body: [UInt8] { Array(bytes[parts.body]) }
        var route: DeliveryInfo { DeliveryInfo(exchange: text(parts.exchange), routingKey: text(parts.routingKey)) }

        func text(_ range: Range<Int>) -> String { String(decoding: bytes[range], as: UTF8.self) }
        func properties() throws -> BasicProperties { try BasicProperties(decoding: bytes, range: parts.properties) }

        func message() throws(MessageError) -> TaskMessage {
            try TaskMessage.decode(properties: parts.properties, body: parts.body, in: bytes, deliveryInfo: route)
        }

        func written() -> [UInt8] {
            var json: [UInt8] = []
            KombuMessage.write(properties: Array(bytes[parts.properties]), body: body, route, tag: "tag", into: &json)
            return json
        }
    }

    @Test func aMessageOfCeleryIsATask() throws {
        let read = Read(Self.sample.utf8)
        let message = try read.message()
        let id = "11111111-2222-4333-8444-555555555555"
        #expect(message.task == "shop.pay" && message.id == id && message.correlationID == id)
        #expect(message.priority == 4 && message.replyTo == "a11e4417" && message.argsRepr == "(1, 'é')")
        #expect(try message.body.values().args == [1, "é"])
        #expect(read.route == DeliveryInfo(exchange: "shop", routingKey: "pay") && !read.parts.isRedelivered)
    }

    @Test func aCopyKeepsEveryHeaderAndProperty() throws {
        let original = try JSONParser.parse(Array(Self.sample.utf8))
        let copy = try JSONParser.parse(Read(Self.sample.utf8).written())
        for key in ["body", "content-type", "content-encoding"] { #expect(copy[key] == original[key]) }
        for (section, changed) in [("headers", ["id"]), ("properties", ["correlation_id", "delivery_tag"])] {
            let before = try #require(original[section]?.mapValue)
            let after = try #require(copy[section]?.mapValue)
            #expect(Set(after.keys) == Set(before.keys))
            #expect(before.keys.filter { before[$0] != after[$0] } == changed)
        }
    }

    @Test func pythonSeesCustomPropertiesAsProperties() throws {
        let read = Read(Self.sample.utf8)
        var json: [UInt8] = []
        MessageJSON.write(properties: read.parts.properties, in: read.bytes, read.route, into: &json)
        let fields = try #require(try JSONParser.parse(json).arrayValue)
        #expect(fields[1]["tenant"]?["id"] == 7 && fields[0][KombuMessage.propertiesHeader] == nil)
        #expect(fields[0]["when"] == .datetime("2026-01-02T03:04:05") && fields[0]["raw"] == .bytes([0xFF, 0]))
    }

    @Test func namesThatAreTooLongForAMQPAreKept() throws {
        let long = String(repeating: "é", count: 128)
        let entries = #""\#(long)": 1, "\#(long)2": [{"\#(long)": {"\#(long)": null}}], "#
        let json = Self.sample.replacing(#""stamps""#, with: entries + #""stamps""#)
            .replacing(#""tenant""#, with: entries + #""tenant""#)
        let read = Read(json.utf8)
        #expect(try read.message().task == "shop.pay")
        var forPython: [UInt8] = []
        MessageJSON.write(properties: read.parts.properties, in: read.bytes, read.route, into: &forPython)
        let original = try JSONParser.parse(Array(json.utf8))
        let copy = try JSONParser.parse(read.written())
        let fields = try #require(try JSONParser.parse(forPython).arrayValue)
        for table in [copy["headers"], copy["properties"], fields[0], fields[1]] {
            for name in [long, long + "2"] { #expect(table?[name] == original["headers"]?[name]) }
        }
    }

    @Test(arguments: [("7", 7), (#""3""#, 3), ("2.9", 2), ("-1", 0), ("999", 255), ("null", 0), (#""high""#, 0)])
    func anyPriorityIsAccepted(text: String, priority: Int) {
        #expect(Int(Read(#"{"body": "", "properties": {"priority": \#(text)}}"#.utf8).parts.priority) == priority)
    }

    /// Clients in other languages leave out keys, escape slashes, wrap Base64, or do not use it.
    @Test(arguments: [
        #"{"body":"Pz8/Pg==","properties":{"body_encoding":"base64"}}"#,
        #"{"properties":{"body_encoding":"base64","delivery_info":null},"body":"Pz8\/\nPg==\n","headers":null}"#,
        #" {"body": "???\u003e", "other": [1], "properties": {"body_encoding": null, "reply_to": null}} "#,
    ])
    func otherClientsAreUnderstood(json: String) throws {
        let read = Read(json.utf8)
        #expect(read.text(read.parts.body) == "???>" && read.route == DeliveryInfo(exchange: "", routingKey: "queue"))
        #expect(try read.properties().headers?[KombuMessage.malformedHeader] == nil)
    }

    @Test(arguments: [
        (#"{"body": "", "properties": {"delivery_info": {"exchange": "", "redelivered": true}}}"#, true),
        (#"{"redelivered": true, "body": ""}"#, true),
        // A retry copies the headers of a redelivered message.
        (#"{"body": "", "headers": {"redelivered": true}}"#, false),
    ])
    func aRedeliveryIsRecognised(json: String, isRedelivered: Bool) {
        #expect(Read(json.utf8).parts.isRedelivered == isRedelivered)
    }

    @Test(arguments: [
        "", "hello", "[]", "{}", #"{"body": 5}"#, #"{"body": "x"} x"#, #"{"body": "x", "headers": []}"#,
        #"{"body": "%%%%", "properties": {"body_encoding": "base64"}}"#,
        #"{"body": "x", "properties": {"body_encoding": "rot13"}}"#,
        #"{"body": "x", "headers": {"deep": \#(String(repeating: "[", count: 100_000))"#,
    ])
    func aMalformedEntryIsKeptWholeWithTheReason(entry: String) {
        let read = Read(entry.utf8)
        #expect(read.body == Array(entry.utf8) && read.bytes.starts(with: [1, 2, 3]))
        let error = #expect(throws: MessageError.self) { try read.message() }
        #expect(error.map { "\($0)" }?.contains("the entry in Redis is not a Celery message") == true)
    }

    @Test func damagedEntriesAlwaysGiveReadableProperties() throws {
        var numbers = MessageFuzzTests.Numbers(state: 58)
        for _ in 0..<2000 {
            var json = Array(Self.sample.utf8)
            for _ in 0..<Int.random(in: 1...3, using: &numbers) {
                let letter = Array(#"{}[]":,\ n0-"#.utf8).randomElement(using: &numbers) ?? 0
                json[.random(in: json.indices, using: &numbers)] = letter
            }
            let read = Read(json)
            _ = try read.properties()
            #expect(Read(read.written()).body == read.body)
        }
    }

    @Test func aRecordOfCeleryIsSplit() {
        let parts = KombuMessage.parts(ofRecord: Array(#"[{"body": "]"}, null, "pay"]"#.utf8))
        #expect(parts?.message == Array(#"{"body": "]"}"#.utf8) && parts?.exchange == "" && parts?.routingKey == "pay")
        #expect(KombuMessage.parts(ofRecord: Array(#"[{"body": ""}]"#.utf8)) == nil)
    }
}
