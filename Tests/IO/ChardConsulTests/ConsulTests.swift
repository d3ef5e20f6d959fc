@testable import ChardConsul
import Foundation
import Testing

@testable import ChardHTTP
@testable import ChardIO
@testable import ChardRedis

@Suite("Consul: what is sent and read")
struct ConsulTests {
    @Test(arguments: [
        ("http://127.0.0.1:8500", "http://127.0.0.1:8500"), ("127.0.0.1:8501", "http://127.0.0.1:8501"),
        ("consul", "http://consul:8500"), ("https://consul/", "https://consul:8501"),
        ("http://[::1]", "http://[::1]:8500"),
    ])
    func anAddressIsRead(text: String, shown: String) throws { #expect(try ConsulURL(text).description == shown) }

    @Test(arguments: ["redis://consul", "http://", "http://consul/v1", "http://consul:99999"])
    func anAddressIsRefused(text: String) { #expect(throws: ConnectionURLError.self) { try ConsulURL(text) } }

    @Test func aSecretInTheAddressIsRefusedAndNotShown() {
        #expect { try ConsulURL("http://user:secret@consul") } throws: {
            $0 is ConnectionURLError && !"\($0)".contains("secret") && "\($0)".contains("consul.token")
        }
    }

    private func service(_ sidecar: ConsulService.Sidecar?) -> ConsulService {
        ConsulService(
            id: "w-1",
            name: "w",
            address: "10.0.0.1",
            port: 8080,
            tags: ["q"],
            meta: ["version": "1"],
            check: .init(
                url: "http://10.0.0.1:8080/health",
                interval: .seconds(10),
                timeout: .milliseconds(1500),
                deregisterAfter: .seconds(30)
            ),
            sidecar: sidecar
        )
    }

    @Test func aServiceIsWritten() {
        let json = service(nil).json
        #expect(json["ID"] == .string("w-1") && json["Port"] == .integer(8080))
        #expect(json["Tags"] == .array([.string("q")]) && json["Connect"] == nil)
        let check = json["Check"]
        #expect(check?["HTTP"] == .string("http://10.0.0.1:8080/health"))
        #expect(check?["Interval"] == .string("10000ms") && check?["Timeout"] == .string("1500ms"))
        #expect(check?["DeregisterCriticalServiceAfter"] == .string("30000ms"))
    }

    @Test func aSidecarIsWritten() {
        let plain = service(.init(upstreams: [:])).json["Connect"]
        #expect(plain == .object(["SidecarService": .object([:])]))
        let upstreams = service(.init(upstreams: ["redis": 6380])).json["Connect"]?["SidecarService"]
        let wanted: JSONValue = .array([
            .object(["DestinationName": .string("redis"), "LocalBindPort": .integer(6380)])
        ])
        #expect(upstreams?["Proxy"]?["Upstreams"] == wanted)
    }

    @Test("Instances: the node's address where they have none, each once, without those that have no port")
    func instances() throws {
        let text = """
            [{"Node": {"Node": "n", "Address": "10.0.0.9"},
              "Service": {"ID": "b", "Service": "rabbit", "Address": "", "Port": 5672, "Tags": null}, "Checks": [
              {"CheckID": "serfHealth", "Name": "Serf", "Status": "passing", "Output": "alive", "Definition": {}}]},
             {"Node": {"Node": "n", "Address": "10.0.0.9"},
              "Service": {"ID": "a", "Service": "rabbit", "Address": "rabbit", "Port": 5673, "Meta": {"rack": "7"}}},
             {"Node": {"Node": "n", "Address": "10.0.0.9"},
              "Service": {"ID": "c", "Service": "rabbit", "Address": "10.0.0.9", "Port": 5672}},
             {"Node": {"Node": "n", "Address": "10.0.0.9"},
              "Service": {"ID": "d", "Service": "rabbit", "Address": "10.0.0.9", "Port": 0}}]
            """
        let found = try JSONDecoder().decode([ConsulInstance].self, from: Data(text.utf8))
        #expect(ConsulClient.addresses(found) == [ServerAddress("rabbit", 5673), ServerAddress("10.0.0.9", 5672)])
        #expect(found[0].checks == [.init(id: "serfHealth", name: "Serf", status: "passing", output: "alive")])
        #expect(found[0].tags.isEmpty && found[1].meta == ["rack": "7"] && found[1].checks.isEmpty)
    }

    @Test func entriesAreRead() throws {
        let text = """
            [{"Key": "a", "Value": "MTAvcw==", "Session": "s", "ModifyIndex": 7}, {"Key": "b", "Value": null, "ModifyIndex": 8}]
            """
        let entries = try JSONDecoder().decode([ConsulEntry].self, from: Data(text.utf8))
        #expect(entries.map(\.text) == ["10/s", ""] && entries.map(\.session) == ["s", nil])
        #expect(entries.map(\.modifyIndex) == [7, 8])
    }

    @Test("Only a lock that somebody has, or was faster to get, is taken", arguments: [
        (#"failed to lock key "k", lock is already held"#, true), (#"failed to lock key "k" due to lock delay"#, true),
        (#"failed index check for key "k", current modify index 7 != 5"#, true), (#"key "k" exists"#, true),
        (#"failed to check index, key "k" doesn't exist"#, true),
        (#"Permission denied: token lacks permission 'key:write' on "a lock delay""#, false), ("invalid session", false),
    ])
    func refusals(reason: String, isTaken: Bool) throws {
        let body = try JSONEncoder().encode(["Errors": [["What": reason]]])
        #expect((try JSONDecoder().decode(ConsulClient.Refusal.self, from: body).reason == nil) == isTaken)
    }

    @Test("An index that went back begins anew")
    func indexes() {
        #expect(ConsulQuery<Void>.next(after: 5, 9) == 9)
        #expect(ConsulQuery<Void>.next(after: 5, 5) == 5)
        #expect(ConsulQuery<Void>.next(after: 5, 3) == 0)
        #expect(ConsulQuery<Void>.next(after: 0, 0) == 1)
    }
}

@Suite("Where servers are that move about")
struct ServerDirectoryTests {
    private let directory = ServerDirectory()
    private let static_ = ServerAddress("db", 5432)

    @Test func whatWasNotFoundIsWhereTheSettingsSay() {
        #expect(directory.found(static_, .postgres).isEmpty && directory.current(static_, .postgres) == static_)
        directory.set([ServerAddress("10.0.0.1", 1)], for: static_, .postgres)
        #expect(directory.current(static_, .postgres) == ServerAddress("10.0.0.1", 1))
        #expect(directory.current(static_, .redis) == static_)
        directory.set([], for: static_, .postgres)
        #expect(directory.current(static_, .postgres) == static_)
    }

    @Test func serversThatStandForEachOtherAreFoundTogether() throws {
        let servers = try RedisURL("sentinel://a:1;sentinel://b:2;sentinel://c:3/0?master_name=m").servers
        #expect(directory.places(of: servers, .redis) == servers && servers.count == 3)
        let found = [ServerAddress("10.0.0.1", 1), ServerAddress("10.0.0.2", 1)]
        for server in servers.dropLast() { directory.set(found, for: server, .redis) }
        #expect(directory.places(of: servers, .redis) == found + [ServerAddress("c", 3)])
    }

    @Test func aURLMovesWithItsServer() {
        directory.set([ServerAddress("fe80::1", 8001)], for: ServerAddress("store", 8000), .web)
        #expect(directory.moved("http://store:8000/api/v2?x=%2F") == "http://[fe80::1]:8001/api/v2?x=%2F")
        #expect(directory.moved("http://other:8000/api") == "http://other:8000/api")
        directory.set([ServerAddress("10.0.0.1", 81)], for: ServerAddress("plain", 80), .web)
        #expect(directory.moved("http://plain/a") == "http://10.0.0.1:81/a")
    }
}
