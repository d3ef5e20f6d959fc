import ChardTestServers
import Foundation
import Testing

@testable import ChardIO

@Suite("A TLS connection without a socket")
struct TLSSessionTests {
    private let certificates: TestCertificates

    init() throws { certificates = try TestCertificates() }

    @Test(arguments: ["localhost", "localhost.", "127.0.0.1"])
    func bothSidesGetWhatTheOtherSays(host: String) throws {
        let ends = Ends(
            server: try TLSSession(certificates.server()),
            client: try TLSSession(certificates.client(), host: host)
        )
        try ends.handshake()
        let bytes = [UInt8](unsafeUninitializedCapacity: 10 << 20) { buffer, count in
            arc4random_buf(buffer.baseAddress!, buffer.count)
            count = buffer.count
        }
        for (from, to) in [(ends.server, ends.client), (ends.client, ends.server)] {
            try bytes.withUnsafeBytes { try from.write($0) }
            Ends.carry(from, to)
            let isSame = try Ends.read(to) == bytes
            #expect(isSame)
        }
    }

    @Test func afterCloseNotifyTheOtherWayStaysOpen() throws {
        let ends = Ends(server: try TLSSession(certificates.server()), client: try client())
        try ends.handshake()
        ends.client.close()
        Ends.carry(ends.client, ends.server)
        var space = [UInt8](repeating: 0, count: 10)
        let reading = try space.withUnsafeMutableBytes { try ends.server.read(into: $0) }
        #expect(reading == .end)
        try [1, 2, 3].withUnsafeBytes { try ends.server.write($0) }
        Ends.carry(ends.server, ends.client)
        #expect(try Ends.read(ends.client).count == 3 * MemoryLayout<Int>.size)
    }

    @Test func aServerOfAnotherName() throws {
        try expect(
            "the certificate is not valid for localhost",
            .name,
            server: try certificates.issue("DNS:example.org")
        )
    }

    @Test func anExpiredCertificate() throws {
        let pair = try certificates.issue(days: 0)
        try expect("the certificate is not trusted: certificate has expired", .date, server: pair)
    }

    @Test func anAuthorityThatNobodyKnows() throws {
        let others = try TestCertificates()
        try expect(
            "the certificate is not trusted: unable to get local issuer certificate",
            .authority,
            server: try others.issue()
        )
    }

    @Test func nobodyIsTrustedWithoutAName() throws {
        #expect(throws: TLSError.self) { try TLSSession(certificates.client()) }
    }

    @Test func whoeverItIs() throws {
        let stranger = try TestCertificates().server()
        let context = try TLSContext(TLSSettings(verifiesPeer: false))
        try Ends(server: try TLSSession(stranger), client: try TLSSession(context, host: "example.org")).handshake()
    }

    @Test(arguments: [
        ("GET / HTTP/1.1\r\n\r\n", "received plain HTTP instead of TLS"),
        ("EHLO somebody, are you there?", "the received data is not TLS"),
    ])
    func somethingElse(text: String, reason: String) throws {
        let session = try TLSSession(certificates.server())
        Array(text.utf8).withUnsafeBytes { session.receive($0) }
        #expect(throws: TLSError(reason, .noTLS)) { try session.handshake() }
        #expect(throws: TLSError.self) { try session.handshake() }
    }

    @Test func aDamagedRecordIsNotRead() throws {
        let ends = Ends(server: try TLSSession(certificates.server()), client: try client())
        try ends.handshake()
        try [1].withUnsafeBytes { try ends.client.write($0) }
        var bytes = Ends.unsent(ends.client)
        bytes[bytes.count - 1] ^= 1
        bytes.withUnsafeBytes { ends.server.receive($0) }
        #expect(throws: TLSError.self) { try Ends.read(ends.server) }
    }

    private func client() throws -> TLSSession { try TLSSession(certificates.client(), host: "localhost") }

    private func expect(_ reason: String, _ cause: TLSError.Cause, server: TestCertificates.Pair) throws {
        let ends = Ends(server: try TLSSession(certificates.server(server)), client: try client())
        #expect(throws: TLSError(reason, cause)) { try ends.handshake() }
        // The server hears why.
        Ends.carry(ends.client, ends.server)
        #expect(throws: TLSError.self) { try ends.server.handshake() }
    }
}

/// Both ends of a connection.
private struct Ends {
    let server: TLSSession
    let client: TLSSession

    func handshake() throws {
        var isDone = false
        while !isDone {
            let isClientDone = try client.handshake()
            Self.carry(client, server)
            isDone = try server.handshake() && isClientDone
            Self.carry(server, client)
        }
    }

    static func carry(_ from: TLSSession, _ to: TLSSession) { unsent(from).withUnsafeBytes { to.receive($0) } }

    static func unsent(_ session: TLSSession) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: session.unsentCount) { buffer, count in
            count = session.takeUnsent(into: UnsafeMutableRawBufferPointer(buffer))
        }
    }

    static func read(_ session: TLSSession) throws -> [UInt8] {
        var bytes: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 100_000)
        while case .bytes(let count) = try part.withUnsafeMutableBytes({ try session.read(into: $0) }) {
            bytes += part[..<count]
        }
        return bytes
    }
}
