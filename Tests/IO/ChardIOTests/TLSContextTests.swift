import ChardTestServers
import Foundation
import Testing

@testable import ChardIO

@Suite("Certificates from files")
struct TLSContextTests {
    private let certificates: TestCertificates

    init() throws { certificates = try TestCertificates() }

    @Test func aKeyThatBelongsToAnother() throws {
        let one = try certificates.issue()
        let other = try certificates.issue()
        #expect(throws: TLSError("\(other.key): the key does not match the certificate")) {
            try TLSContext(certificatePath: one.certificate, keyPath: other.key)
        }
    }

    /// Nobody is asked to type it: a server starts without people.
    @Test func aKeyWithAPassword() throws {
        let pair = try certificates.issue()
        let locked = "\(certificates.folder)/locked.pem"
        try certificates.openssl(["ec", "-in", pair.key, "-aes128", "-passout", "pass:x", "-out", locked])
        #expect(throws: TLSError("\(locked): the key is encrypted with a password")) {
            try TLSContext(certificatePath: pair.certificate, keyPath: locked)
        }
    }

    @Test func filesThatHoldSomethingElse() throws {
        let pair = try certificates.issue()
        let missing = "\(certificates.folder)/nothing.pem"
        #expect(throws: TLSError("\(missing): No such file or directory")) {
            try TLSContext(TLSSettings(authorityPath: missing))
        }
        #expect(throws: TLSError.self) { try TLSContext(TLSSettings(authorityPath: pair.key)) }
        #expect(throws: TLSError.self) { try TLSContext(certificatePath: pair.key, keyPath: pair.key) }
        #expect(throws: TLSError.self) { try TLSContext(certificatePath: pair.certificate, keyPath: pair.certificate) }
    }
}
