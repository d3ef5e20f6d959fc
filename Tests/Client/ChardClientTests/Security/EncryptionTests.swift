import CeleryWorker
import Foundation
import Testing

@testable import ChardClient
@testable import ChardCrypto
@testable import ChardState

/// A key file of one test. Its keys are random, so no other test's ring can decrypt with them.
private final class Keys {
    let path = FileManager.default.temporaryDirectory.appending(path: "chard-\(UUID()).keys").path
    var file = EncryptionKeyFile()

    init() throws { try add() }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    var ring: KeyRing { get throws { try KeyRing.load(path) } }

    @discardableResult
    func add() throws -> String {
        let key = EncryptionKey.random()
        try change { $0.add(key) }
        return key.id
    }

    func change(_ change: (inout EncryptionKeyFile) -> Void) throws {
        change(&file)
        try file.write(to: path)
    }

    func settings(_ more: String = "") throws -> WorkerConfiguration {
        try WorkerConfiguration.parse("encryption: {key_file: \(path), \(more)}")
    }
}

private func contains(_ bytes: [UInt8], _ text: String) -> Bool {
    String(decoding: bytes, as: UTF8.self).contains(text)
}

@Suite struct EncryptionTests {
    private let secret = Array("4111-1111".utf8)

    @Test(arguments: [0, 1, 2, 3, 100_000]) func anySizeComesBackAndNeverRepeats(size: Int) throws {
        let keys = try Keys()
        let ring = try keys.ring
        let plain = (0..<size).map { UInt8(truncatingIfNeeded: $0) }
        let one = ring.encrypt(plain)
        let other = ring.encrypt(plain)
        #expect(one != other)
        #expect(one.starts(with: "chard:1:\(ring.activeID):".utf8))
        #expect(try Ciphertext.decrypt(one[...]) == plain)
    }

    @Test(.timeLimit(.minutes(5))) func theReportOfAnUnusableKeyFileMayUseTheKeys() async throws {
        let keys = try Keys()
        let ring = try keys.ring
        let unknown = Array("chard:1:00000000:".utf8) + ring.encrypt(secret).dropFirst("chard:1:00000000:".count)
        let (reports, report) = AsyncStream.makeStream(of: String.self)
        // First, because a problem is reported only once, and any other test can make this ring read its file.
        ring.onProblem { [unowned ring] in report.yield(ring.encrypt($0)) }
        try "not a key".write(toFile: keys.path, atomically: true, encoding: .utf8)
        // An unknown key makes every ring read its file again.
        #expect(throws: DecryptionError.self) { try Ciphertext.decrypt(unknown[...]) }
        let line = try #require(await reports.first { _ in true })
        #expect(contains(try Ciphertext.decrypt(Array(line.utf8)[...]), "the previous encryption keys stay in use"))
    }

    @Test func everyChangedByteAndEveryCutIsRejected() throws {
        let keys = try Keys()
        // 54 bytes, so that base64 has no spare bits.
        let text = try keys.ring.encrypt(secret + [0])
        for place in text.indices {
            var changed = text
            changed[place] = changed[place] == UInt8(ascii: "a") ? UInt8(ascii: "b") : UInt8(ascii: "a")
            #expect(throws: DecryptionError.self) { try Ciphertext.decrypt(changed[...]) }
            #expect(throws: DecryptionError.self) { try Ciphertext.decrypt(text[..<place]) }
        }
    }

    @Test func aKeyIsAddedActivatedAndRetired() throws {
        let keys = try Keys()
        let first = try keys.ring.activeID
        let old = try keys.ring.encrypt(secret)
        let second = try keys.add()
        #expect(try keys.ring.activeID == first)
        try keys.change { $0.activate(second) }
        #expect(try keys.ring.encrypt(secret).starts(with: "chard:1:\(second):".utf8))
        #expect(try Ciphertext.decrypt(old[...]) == secret)

        let complete = keys.file
        try keys.change { $0.remove(first) }
        _ = try keys.ring
        #expect(throws: DecryptionError.missingKey(id: first)) { try Ciphertext.decrypt(old[...]) }
        // An unknown ID makes the ring read its file at once.
        try keys.change { $0 = complete }
        #expect(try Ciphertext.decrypt(old[...]) == secret)
    }

    @Test func aHalfWrittenFileKeepsThePreviousKeys() throws {
        let keys = try Keys()
        let text = try keys.ring.encrypt(secret)
        try "c2hvcnQ=".write(toFile: keys.path, atomically: true, encoding: .utf8)
        #expect(KeyRing.subkey(of: "no such ID", salt: []) == nil)
        #expect(try Ciphertext.decrypt(text[...]) == secret)
    }

    @Test func aNewFileIsPrivateAndAChangedOneKeepsItsMode() throws {
        let keys = try Keys()
        func mode() throws -> Int? {
            try FileManager.default.attributesOfItem(atPath: keys.path)[.posixPermissions] as? Int
        }
        #expect(try mode() == 0o600)
        try FileManager.default.setAttributes([.posixPermissions: 0o640], ofItemAtPath: keys.path)
        try keys.add()
        #expect(try mode() == 0o640)
    }

    @Test(arguments: [("", "contains no key"), ("# a comment\n\nhunter2hunter2\n", "line 3 of")])
    func aBadFileIsRejectedWithoutShowingIt(content: String, problem: String) throws {
        let keys = try Keys()
        try content.write(toFile: keys.path, atomically: true, encoding: .utf8)
        let error = #expect(throws: ConfigurationError.self) { try keys.settings() }
        #expect(error?.description.contains(problem) == true)
        #expect(error?.description.contains("hunter2") == false)
    }

    @Test func writingIsOptionalButNeedsKeys() throws {
        let keys = try Keys()
        let reader = try keys.settings("write: false").encryption
        #expect(reader.keys == nil && reader.keyFile == keys.path)
        #expect(throws: ConfigurationError.self) { try WorkerConfiguration.parse("encryption: {write: true}") }
    }

    @Test func ciphertextsAreFoundInsideOtherText() throws {
        let keys = try Keys()
        let text = try keys.ring.encrypt(secret)
        let bytes = Array(#"chard:1:x {"a": ""#.utf8) + text + Array(#""} "#.utf8) + text
        #expect(Ciphertext.all(in: bytes).map { Array(bytes[$0.range]) } == [text, text])
    }

    @Test(arguments: ["SUCCESS", "FAILURE", #"odd \" state"#]) func aResultKeepsOnlyItsStatusReadable(
        status: String
    ) throws {
        let keys = try Keys()
        let document = Array(
            #"{"status": "\#(status)", "result": "4111-1111", "date_done": "2026-01-02", "task_id": "a"}"#.utf8
        )
        let stored = try EncryptedResult.encrypt(document, with: keys.ring)
        #expect(stored.starts(with: #"{"status": "\#(status)""#.utf8) && !contains(stored, "4111-1111"))
        #expect(try JSONParser.parse(stored)["date_done"] == (status == "SUCCESS" ? nil : "2026-01-02"))
        #expect(try StoredPayload.text(stored) == document)
        #expect(try StoredPayload.text(document) == document)
    }

    @Test(arguments: [10, 10_000]) func aSessionIsCompressedBeforeItIsEncrypted(size: Int) throws {
        let keys = try Keys()
        let data = [UInt8](repeating: UInt8(ascii: "x"), count: size)
        let stored =
            try Array("1".utf8) + StateEnvelope.tail(of: data, writer: "ab", compressAbove: 100, keys: keys.ring)
        #expect(stored.count < 200 && !contains(stored, "xxxxxxxxxx"))
        let (envelope, content) = try StateEnvelope.parse(stored[...], key: "k")
        #expect(try envelope.unpack(content, key: "k", maxBytes: size) == data)
    }

    @Test(arguments: [ContentType.json, .msgpack], [false, true])
    func aMessageHidesItsArguments(type: ContentType, hasOwnRepr: Bool) throws {
        let keys = try Keys()
        let envelopes = try #require(Envelopes(keys.settings()))
        var draft = TaskMessage.Draft(
            id: "1",
            task: "pay",
            args: ["4111-1111"],
            kwargs: ["card": "4111-1111"],
            origin: "test"
        )
        draft.contentType = type
        if hasOwnRepr { draft.headers["argsrepr"] = "('4111-1111',)" }
        let sent = try envelopes.publication(
            of: draft,
            exchange: "",
            routingKey: "q",
            now: Timestamp(microsecondsSince1970: 0)
        )
        #expect(!contains(sent.properties + sent.body, "4111-1111"))

        func decode(accepting names: [String]) throws -> TaskMessage {
            try envelopes.decode(
                RawMessage(properties: sent.properties, body: sent.body),
                deliveryInfo: DeliveryInfo(exchange: "", routingKey: "q"),
                queues: nil,
                accept: AcceptContent(names),
                limits: DecodingLimits()
            )
        }
        let message = try decode(accepting: ["json", "msgpack"])
        #expect(try message.body.values().args == ["4111-1111"])
        #expect(Ciphertext.revealed(message.argsRepr) == "('4111-1111',)")
        // accept_content applies to the content inside.
        #expect(throws: MessageError.self) { try decode(accepting: ["yaml"]) }
    }
}
