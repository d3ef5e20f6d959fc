import CeleryProtocol
import ChardDurableProcesses
import ChardHTTP
import ChardIO
import ChardRedis
import Foundation
import OrderedCollections
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardCrypto
@testable import ChardSettings
@testable import ChardState
@testable import ProcessEngine

/// Rules that `python/chard_worker` implements too. `Tests/Python/test_shared_fixtures.py` reads the same files.
///
/// An expected value of null means that the input is rejected.
@Suite struct SharedFixtureTests {
    private func rows(_ file: String, _ section: String) throws -> [CeleryValue] {
        let url = Bundle.module.url(forResource: file, withExtension: "json", subdirectory: "Fixtures/shared")
        let rows = try JSONParser.parse(Array(Data(contentsOf: #require(url))))[section]?.arrayValue
        try #require(rows?.isEmpty == false)
        return rows ?? []
    }

    private func withFile<Value>(_ text: String, _ body: (String) throws -> Value) throws -> Value {
        let url = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
        try Data(text.utf8).write(to: url)
        defer { try? FileManager.default.removeItem(at: url) }
        return try body(url.path)
    }

    private func loadKey() throws -> EncryptionSettings {
        try withFile(rows("encryption", "key_files")[0].string("text")) { try EncryptionSettings(keyFile: $0) }
    }

    private func root(_ environment: [String: String]) -> SettingsReader {
        let context = SettingsContext(file: "queues.yaml", environment: environment, overrides: [:])
        return SettingsReader(nil, path: "", line: nil, known: nil, context: context)
    }

    @Test func partitions() throws {
        let settings = PartitionSettings(count: 1000)
        for row in try rows("routing", "partitions") {
            let key = settings.orderingKey(headers: row.map("headers"), kwargs: row.map("kwargs"))
            #expect(key.map(settings.partition(of:)) == row["partition"]?.intValue, "\(row)")
        }
    }

    @Test func patternsThatCoverOthers() throws {
        for row in try rows("routing", "patterns") {
            let covers = GlobPattern(row.string("wide")).covers(GlobPattern(row.string("narrow")))
            #expect(covers == row["covers"]?.boolValue, "\(row)")
        }
    }

    @Test func environments() throws {
        for row in try rows("environments", "variables") {
            let text = row.string("text")
            let name = try withFile(text) { path in
                let variables = row["is_file"] == true ? ["CHARD_ENVIRONMENT_FILE": path] : ["CHARD_ENVIRONMENT": text]
                return DeploymentEnvironment(reading: root(variables)).name
            }
            #expect(name == row["name"]?.stringValue, "\(row)")
        }
        let staging = DeploymentEnvironment("staging")
        for row in try rows("environments", "virtual_hosts") {
            #expect(staging.virtualHost(row.string("configured")) == row.string("in_staging"))
        }
        for row in try rows("environments", "key_prefixes") {
            #expect(staging.redisPrefix(row.string("configured")) == row.string("in_staging"))
        }
    }

    @Test func keyFiles() throws {
        for row in try rows("encryption", "key_files") {
            let ids = try withFile(row.string("text")) { try? EncryptionKeyFile(path: $0).keys.map(\.id) }
            #expect(ids == row["ids"]?.arrayValue?.compactMap(\.stringValue), "\(row)")
        }
    }

    @Test func encryptedValues() throws {
        let settings = try loadKey()
        let ring = try #require(settings.keys)
        for row in try rows("encryption", "ciphertexts") {
            let plain = try? Ciphertext.decrypt(row.utf8("text")[...])
            #expect(plain == row["plain"]?.stringValue.map { Array($0.utf8) }, "\(row)")
        }
        for row in try rows("encryption", "results") {
            #expect(try EncryptedResult.decrypt(row.utf8("stored")) == row.utf8("plain"))
        }
        for row in try rows("encryption", "stored_forms") {
            let stored = EncryptedResult.encrypt(JSONWriter.bytes(.map(row.map("document"))), with: ring)
            #expect(try JSONParser.parse(stored).mapValue?.filter { $0.key != "encrypted" } == row.map("visible"))
        }
        let cipher = try #require(MessageCipher(settings))
        for row in try rows("encryption", "bodies") {
            var message = MessageParts(properties: BasicProperties(), body: row.utf8("text"))
            message.properties.contentType = Ciphertext.contentType
            try cipher.decrypt(&message)
            #expect(message.properties.contentType == row.string("content_type") && message.body == row.base64("body"))
        }
    }

    @Test func storedState() throws {
        _ = try loadKey()
        for row in try rows("state", "keys") {
            let kind = try #require(
                row["kind"] == "weights" ? StateKind.model : StateKind(rawValue: row.string("kind"))
            )
            #expect((try? kind.key(row.string("id"))) == row["key"]?.stringValue, "\(row)")
        }
        for row in try rows("state", "namespaces") {
            let namespace = RedisNamespace(
                keyPrefix: row.string("backend"),
                environmentPrefix: row.string("environment"),
                ownPrefix: row["own"]?.stringValue
            )
            let names = row["names"]?.arrayValue?.compactMap(\.stringValue)
            #expect([namespace.prefix, namespace.formerPrefix, namespace.mark] == names, "\(row)")
        }
        for row in try rows("state", "envelopes") {
            let parsed = try? StateEnvelope.parse(row.base64("stored")[...], key: "key")
            let data = parsed.flatMap { try? $0.0.unpack($0.1, key: "key", maxBytes: 1 << 20) }
            #expect(data == row["data"]?.stringValue.map { Array($0.utf8) }, "\(row)")
            if data != nil { #expect(parsed?.0.version == row["version"]?.intValue) }
        }
        for row in try rows("state", "documents") {
            let value = try JSONDecoder().decode(JSONValue.self, from: Data(row.utf8("json")))
            let problem = ChardClient.StoredJSON(row.utf8("json")).problem(encoding: value)
            #expect((problem == nil) == row["is_stored"]?.boolValue, "\(row)")
        }
        for row in try rows("state", "metrics") {
            let fields = row.map("fields").flatMap { [$0.key, $0.value.stringValue ?? ""] }
            let reading = try? MetricReading(.array(fields.map { .string(Array($0.utf8)) }), key: "key")
            #expect(reading.map { $0.nodes.mapValues(CeleryValue.int) } == row["nodes"]?.dictionary, "\(row)")
        }
    }

    @Test func signingVariables() throws {
        func signing(_ name: String, _ row: CeleryValue) -> SettingsReader {
            root(["CHARD_SIGNING_\(name)": row.string("text")]).section(named: "signing", known: nil)
        }
        for row in try rows("signing", "events") {
            #expect(signing("EVENTS", row).flag(ConfigKeys.Signing.events) == row["value"]?.boolValue, "\(row)")
        }
        for row in try rows("signing", "max_ages") {
            let age = signing("MAX_AGE", row).duration(ConfigKeys.Signing.maxAge, in: SigningSettings.maxAges)
            #expect(age?.secondsValue == row["seconds"]?.doubleValue, "\(row)")
        }
    }

    @Test func signedHeaders() throws {
        for row in try rows("signing", "tables") {
            let signed = try #require(SignedHeaders.parse(.string("AAAA.\(row.string("table")).AAAA"))).values
            var properties = BasicProperties()
            properties.headers = row.map("headers")
            properties.replyTo = row["properties"]?["reply_to"]?.stringValue
            properties.correlationID = row["properties"]?["correlation_id"]?.stringValue
            let body = row.utf8("body")
            let exchange = row.string("exchange")
            let key = row.string("routing_key")
            try signed.compare(with: properties, body: body)
            try signed.checkDestination(exchange: exchange, routingKey: key, queues: [key])
            let own = SignedHeaders(properties, body: body, exchange: exchange, routingKey: key, lifetime: .seconds(60))
            // The fixture was signed at another time, which counts unless the task is due later.
            let due = signed.until - 60 > signed.time ? signed.until - 60 : 0
            #expect(signed.until == row["until"]?.intValue && own.until == max(own.time, due) + 60, "\(row)")
        }
    }

    @Test func redisURLs() throws {
        func text(_ value: String?) -> CeleryValue { value.map(CeleryValue.string) ?? .null }
        for row in try rows("redis_urls", "urls") {
            let url = try? RedisURL(row.string("url"))
            #expect((url == nil) == (row["server"]?.isNull == true), "\(row)")
            guard let url, case .tcp(let host, let port) = url.endpoint else { continue }
            let tls = url.tls.map { !$0.verifiesPeer ? "unverified" : $0.verifiesHostname ? "verified" : "any name" }
            let server: CeleryValue = [
                "host": .string(host), "port": .int(port), "db": .int(url.database), "username": text(url.user),
                "password": text(url.password), "tls": text(tls),
            ]
            #expect(server == row["server"])
        }
    }

    @Test func processRequests() throws {
        func wish(_ kwargs: CeleryMap) throws -> ProcessRequest.Operation {
            let body = TaskBody.values(args: [], kwargs: kwargs, embed: nil)
            return try ArgumentsDecoder.decode(ProcessAction.self, from: body, taskName: "request").operation(
                task: "task"
            )
        }
        let requests = try rows("process_requests", "requests").map { $0.map("kwargs") }
        var starts = [ProcessStart]()
        var commands = [ProcessCommand]()
        for request in requests {
            switch try wish(request) {
            case .start(let start): starts.append(start)
            case .command(let command): commands.append(command)
            }
        }
        try #require(starts.map(\.name) == ["order", "order"])
        #expect(starts[0].input == ["n": 1] && starts[0].version == VersionRange("^2") && starts[0].project == "shop")
        let (name, value, id) = try #require(starts[1].signal)
        #expect(name == "paid" && value == 5 && id == "42")
        let expected: [ProcessCommand] = [
            .signal("paid", 5, id: "s"), .approve(step: "check", by: "ann", comment: "fine"),
            .reject(step: "check", by: "ann", comment: nil), .cancel(by: "ann", reason: "late"),
        ]
        #expect(commands == expected)
        #expect(throws: ProcessRefusal.self) {
            try wish(requests[1].merging(["signal": ["name": "paid", "id": 1.5]]) { $1 })
        }
    }
}

extension CeleryValue {
    fileprivate var dictionary: [String: CeleryValue]? {
        mapValue.map { Dictionary(uniqueKeysWithValues: $0.map { ($0.key, $0.value) }) }
    }

    fileprivate func string(_ key: String) -> String { self[key]?.stringValue ?? "" }

    fileprivate func map(_ key: String) -> CeleryMap { self[key]?.mapValue ?? [:] }

    fileprivate func utf8(_ key: String) -> [UInt8] { Array(string(key).utf8) }

    fileprivate func base64(_ key: String) -> [UInt8] { Array(Data(base64Encoded: string(key)) ?? Data()) }
}
