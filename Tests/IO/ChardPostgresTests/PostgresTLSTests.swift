import Testing

@testable import ChardIO
@testable import ChardPostgres

/// What libpq is told about encryption.
struct PostgresTLSTests {
    private static let files = TLSSettings(authorityPath: "/ca", certificatePath: "/c", keyPath: "/k")

    private func sent(_ query: String, _ tls: TLSSettings? = nil) throws -> [String: String] {
        var url = try PostgresURL("postgres://u@h/d?\(query)")
        if let tls { url.use(tls) }
        let list = PostgresLoginSettings(url: url, options: PostgresPoolOptions(settings: ["a": "1"])).list(
            addresses: [])
        #expect(Set(list.map(\.name)).count == list.count)
        return Dictionary(list.map { ($0.name, $0.value) }) { $1 }
    }

    @Test func withoutAModeLibpqReadsItsEnvironment() throws { #expect(try sent("")["sslmode"] == nil) }

    @Test(arguments: [
        ("channel_binding", "require"), ("target_session_attrs", "read-write"), ("sslcrl", "/crl"),
        ("sslpassword", "p"),
        ("ssl_min_protocol_version", "TLSv1.3"), ("gssencmode", "require"), ("keepalives_idle", "1"),
    ])
    func libpqsParametersArePassedOn(name: String, value: String) throws {
        #expect(try sent("\(name)=\(value)")[name] == value)
    }

    @Test func olderSpellingsAndServerOptions() throws {
        #expect(try sent("ssl=true")["sslmode"] == "require")
        #expect(try sent("sslmode=verify-full&ssl=true")["sslmode"] == "verify-full")
        #expect(try sent("options=-c%20b%3D2")["options"] == "-c b=2")
    }

    @Test(arguments: ["sslmod=require", "ssl=yes", "client_encoding=LATIN1", "connect_timeout=x", "sslcrl=%00"])
    func otherParametersAreRejected(query: String) {
        #expect(throws: ConnectionURLError.self) { try PostgresURL("postgres://h/d?\(query)") }
    }

    @Test func aBlockTurnsTLSOn() throws {
        var tls = Self.files
        tls.minimumVersion = .v1_3
        let found = try sent("", tls)
        let names = ["sslmode", "sslrootcert", "sslcert", "sslkey", "ssl_min_protocol_version"]
        #expect(names.map { found[$0] } == ["verify-full", "/ca", "/c", "/k", "TLSv1.3"])
        tls.verifiesHostname = false
        #expect(try sent("", tls)["sslmode"] == "verify-ca")
        tls.verifiesPeer = false
        #expect(try sent("", tls)["sslmode"] == "require" && sent("", tls)["sslrootcert"] == nil)
    }

    @Test func theURLOverridesTheBlock() throws {
        let found = try sent("sslrootcert=/other", Self.files)
        #expect(found["sslrootcert"] == "/other" && found["sslcert"] == "/c")
        #expect(try sent("sslmode=disable", Self.files)["sslmode"] == "disable")
    }
}
