import CeleryProtocol
import ChardAMQP
import ChardCrypto
import ChardTestPrograms
import Foundation
import OrderedCollections
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

/// A folder with a key, its certificate and `trusted/`.
private final class SigningFolder {
    /// Making RSA keys is slow, so all tests share these. They have different serial numbers.
    static let pairs = ["rsa:2048", "rsa:2048", "rsa:1024", "ed25519"].map { try? pair($0) }

    let path = NSTemporaryDirectory() + "chard-signing-\(UUID())"

    init(pair: Int = 0) throws {
        try FileManager.default.createDirectory(atPath: path + "/trusted", withIntermediateDirectories: true)
        for name in ["key.pem", "certificate.pem", "trusted/own.pem"] { try write(name, pair: pair) }
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    func write(_ name: String, pair: Int) throws {
        try #require(Self.pairs[pair]).write(to: URL(fileURLWithPath: "\(path)/\(name)"), options: .atomic)
    }

    func configuration(_ more: String = "") throws -> WorkerConfiguration {
        try .parse(
            "signing: {key: \(path)/key.pem, certificate: \(path)/certificate.pem, trusted: \(path)/trusted, \(more)}"
        )
    }

    func envelopes(_ more: String = "") throws -> Envelopes { try #require(Envelopes(try configuration(more))) }

    /// A key and its certificate in one text.
    private static func pair(_ kind: String) throws -> Data {
        let arguments = ["req", "-x509", "-newkey", kind, "-nodes", "-subj", "/CN=test", "-keyout", "/dev/stdout"]
        return Data(try TestProcess("/usr/bin/openssl", arguments).wait().output.utf8)
    }
}

extension Envelopes {
    fileprivate func task(eta: Timestamp? = nil) throws -> BrokerMessage {
        var draft = TaskMessage.Draft(id: "id", task: "add", args: [1, 2], origin: "test")
        draft.eta = eta
        return BrokerMessage(try publication(of: draft, exchange: "", routingKey: "q", now: .fromNow(.zero)))
    }

    fileprivate func receive(_ message: BrokerMessage, in queue: String = "q") throws(MessageError) -> TaskMessage {
        try decode(
            RawMessage(properties: message.properties, body: message.body),
            deliveryInfo: DeliveryInfo(exchange: "", routingKey: message.routingKey, redelivered: false),
            queues: [queue],
            accept: .json,
            limits: DecodingLimits()
        )
    }

    /// Why the signature is rejected; nil if the message is accepted.
    fileprivate func objection(to message: BrokerMessage, in queue: String = "q") -> String? {
        do {
            _ = try receive(message, in: queue)
            return nil
        } catch {
            #expect(error.envelopeFault == .signature)
            return error.reason
        }
    }
}

extension BrokerMessage {
    fileprivate func changing(_ change: (inout BasicProperties) -> Void) throws -> BrokerMessage {
        var copy = self
        var decoded = try BasicProperties(decoding: properties)
        change(&decoded)
        copy.properties = try decoded.encoded()
        return copy
    }
}

@Suite struct SigningTests {
    private static func unsigned() throws -> BrokerMessage {
        let draft = TaskMessage.Draft(id: "id", task: "add", args: [1, 2], origin: "test")
        return BrokerMessage(try draft.publication(routingKey: "q", now: .fromNow(.zero)))
    }

    @Test(arguments: ["mode: optional", "digest: sha384", "mode: strict, digest: sha512"])
    func aSignedMessageIsOpened(settings: String) throws {
        let folder = try SigningFolder()
        let envelopes = try folder.envelopes(settings)
        let message = try envelopes.receive(try envelopes.task())
        #expect(try message.body.values().args == [1, 2] && message.contentType == .json)
        #expect((envelopes.objection(to: try Self.unsigned()) == nil) == settings.contains("optional"))
        #expect(envelopes.objection(to: try envelopes.seal(try Self.unsigned())) == nil)
    }

    @Test func aWrongSignatureIsRejectedInOptionalModeToo() throws {
        let folder = try SigningFolder()
        let other = try SigningFolder(pair: 1)
        let envelopes = try #require(
            Envelopes(try .parse("signing: {mode: optional, trusted: \(folder.path)/trusted/*.pem}"))
        )
        #expect(try envelopes.task().body == Self.unsigned().body)
        #expect(envelopes.objection(to: try folder.envelopes().task()) == nil)
        #expect(envelopes.objection(to: try folder.envelopes("digest: sha512").task())?.contains("sha256") == true)
        #expect(envelopes.objection(to: try other.envelopes().task())?.contains("signing.trusted") == true)
    }

    @Test func everyTruncatedMessageIsRejected() throws {
        let folder = try SigningFolder()
        let envelopes = try folder.envelopes()
        let whole = try envelopes.task()
        var message = whole
        for count in whole.body.indices.dropLast(3) {
            message.body = Array(whole.body.prefix(count))
            #expect(envelopes.objection(to: message) != nil)
        }
        message = whole
        for count in whole.properties.indices.dropLast(4) {
            message.properties = Array(whole.properties.prefix(count))
            #expect(throws: MessageError.self) { try envelopes.receive(message) }
        }
    }

    @Test func theUnsignedInnerContentTypeMustBeAccepted() throws {
        let folder = try SigningFolder()
        let envelopes = try folder.envelopes()
        var message = try envelopes.task()
        var envelope = try #require(AuthEnvelope(message.body))
        envelope.contentType = ContentType.pickle.mime
        message.body = envelope.bytes
        #expect(#expect(throws: MessageError.self) { try envelopes.receive(message) }?.kind == .contentDisallowed)
    }

    @Test func strictModeCoversHeadersPropertiesAndQueue() throws {
        let folder = try SigningFolder()
        let envelopes = try folder.envelopes("mode: strict")
        let message = try envelopes.task()
        let changes: [(inout BasicProperties) -> Void] = [
            { $0.headers?["task"] = "delete" }, { $0.headers?["eta"] = nil }, { $0.headers?["x-tenant"] = 1 },
            { $0.replyTo = "elsewhere" }, { $0.headers?[SignedHeaders.name] = "AA==.AAAAAA==.AA==" },
        ]
        for change in changes { #expect(envelopes.objection(to: try message.changing(change)) != nil) }
        #expect(envelopes.objection(to: message, in: "other")?.contains("signed for the queue 'q'") == true)
        #expect(envelopes.objection(to: try message.changing { $0.headers?["x-delivery-count"] = 3 }) == nil)
    }

    @Test func onlyAValidCopyGetsANewNonce() throws {
        let folder = try SigningFolder()
        let envelopes = try folder.envelopes("mode: strict, max_age: 100")
        let signing = try #require(envelopes.signing)
        let eta = Timestamp.fromNow(.seconds(100_000))
        let message = try envelopes.task(eta: eta)
        var copy = message
        try signing.renewHeaders(of: &copy)
        let old = SignedHeaders(try envelopes.receive(message))
        let new = SignedHeaders(try envelopes.receive(copy))
        #expect(old?.nonce != new?.nonce && new?.until == Int(eta.secondsSince1970) + 100)

        var misdirected = message
        misdirected.routingKey = "other"
        for invalid in [misdirected, try message.changing { $0.headers?["task"] = "delete" }] {
            var copy = invalid
            try signing.renewHeaders(of: &copy)
            #expect(copy.properties == invalid.properties)
        }
    }

    @Test func renewedFilesAreUsedWhenTheyAreComplete() async throws {
        let folder = try SigningFolder()
        let envelopes = try folder.envelopes()
        let old = try envelopes.task()
        let signer = try #require(envelopes.signing?.signer)
        let oldID = signer.id
        try folder.write("certificate.pem", pair: 1)
        try Data("-----BEGIN CERT".utf8).write(to: URL(fileURLWithPath: folder.path + "/trusted/own.pem"))
        #expect(envelopes.signing?.trustedSigners.contains("unknown") == false)
        #expect(envelopes.objection(to: try envelopes.task()) == nil)

        try folder.write("key.pem", pair: 1)
        for _ in 0..<1200 where signer.id == oldID { try await Task.sleep(for: .milliseconds(50)) }
        #expect(envelopes.objection(to: try envelopes.task()) != nil)
        try folder.write("trusted/own.pem", pair: 1)
        #expect(envelopes.objection(to: try envelopes.task()) == nil)
        #expect(envelopes.objection(to: old) != nil)
    }

    @Test(arguments: [(Duration.zero, false), (.seconds(3600), true)])
    func removingTheLastCertificateRevokesItAfterAWhile(gracePeriod: Duration, isTrusted: Bool) throws {
        let folder = try SigningFolder()
        let id = try #require(try folder.configuration().signing?.signer).id
        let trusted = try TrustedSigners(path: folder.path + "/trusted", gracePeriod: gracePeriod)
        try FileManager.default.removeItem(atPath: folder.path + "/trusted/own.pem")
        // An unknown ID makes it read the folder at once.
        #expect(!trusted.contains("unknown") && trusted.contains(id) == isTrusted)
    }

    @Test func eventsNeedASignatureOnlyIfTheSettingSaysSo() throws {
        let folder = try SigningFolder()
        let lax = ControlSigning(try folder.configuration())
        let exact = ControlSigning(try folder.configuration("events: true"))
        let event = BrokerMessage(
            exchange: "e",
            routingKey: "",
            properties: EventMessage.properties(hostname: "w"),
            body: Array("{}".utf8)
        )
        let plain = RawMessage(properties: event.properties, body: event.body)
        let signed = try exact.signed(event: event)
        #expect(try lax.signed(event: event).body == event.body && lax.open(event: plain).bytes == plain.bytes)
        #expect(try lax.open(event: RawMessage(properties: signed.properties, body: signed.body)).bytes == plain.bytes)
        #expect(throws: UntrustedMessage.self) { try exact.open(event: plain) }
        #expect(throws: UntrustedMessage.self) { try lax.open(reply: plain) }
    }

    @Test func unusableSettingsAreRejected() throws {
        func problem(_ read: () throws -> WorkerConfiguration) -> String {
            #expect(throws: ConfigurationError.self) { try read() }.map { "\($0)" } ?? ""
        }
        let folder = try SigningFolder()
        let short = try SigningFolder(pair: 2)
        let curve = try SigningFolder(pair: 3)
        #expect(problem { try short.configuration() }.contains("1024 bits"))
        #expect(problem { try curve.configuration() }.contains("not an RSA key"))
        #expect(problem { try folder.configuration("mode: strict, sign_headers: false") }.contains("must be true"))
        #expect(problem { try .parse("signing: {mode: required}") }.contains("signing.trusted"))
        #expect(problem { try .parse("signing: {trusted: \(folder.path)/trusted}") }.contains("signing.key"))
        try folder.write("key.pem", pair: 1)
        #expect(problem { try folder.configuration() }.contains("does not match"))
        #expect(Envelopes(try .parse(nil)) == nil)
    }

    @Test func inspectStandsForTheCommandsThatChangeNothing() throws {
        let allowed = try #require(try WorkerConfiguration.parse("control: {allow: [inspect, revoke]}").control.allowed)
        #expect(
            allowed.isSuperset(of: ["ping", "stats", "revoke"]) && allowed.isDisjoint(with: ["shutdown", "hello"])
        )
        #expect(try WorkerConfiguration.parse("control: {allow: []}").control.allowed == [])
        #expect(try WorkerConfiguration.parse(nil).control.allowed == nil)
    }
}
