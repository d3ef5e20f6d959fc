import ChardIO
import ChardTestPrograms
import Foundation
import Testing

/// A certificate authority for one test, and what it signs; the files go with it.
package final class TestCertificates {
    package struct Pair {
        package var certificate: String
        package var key: String
    }

    package let folder = FileManager.default.temporaryDirectory.appending(path: "chard-tls-\(UUID().uuidString)").path
    package let authority: Pair

    package init() throws {
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        authority = Pair(certificate: "\(folder)/ca.pem", key: "\(folder)/ca-key.pem")
        let name = ["-subj", "/CN=Test"]
        try openssl(["req", "-x509", "-days", "2", "-out", authority.certificate] + name, key: authority.key)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    /// - Parameter days: How long it holds; 0: it has expired when it is there.
    package func issue(_ names: String = "DNS:localhost,IP:127.0.0.1", days: Int = 2) throws -> Pair {
        let base = "\(folder)/\(UUID().uuidString)"
        let pair = Pair(certificate: "\(base).pem", key: "\(base)-key.pem")
        try "subjectAltName=\(names)".write(toFile: "\(base).ext", atomically: true, encoding: .utf8)
        try openssl(["req", "-subj", "/CN=test", "-out", "\(base).csr"], key: pair.key)
        try openssl([
            "x509", "-req", "-in", "\(base).csr", "-CA", authority.certificate, "-CAkey", authority.key,
            "-CAcreateserial", "-extfile", "\(base).ext", "-days", "\(days)", "-out", pair.certificate,
        ])
        return pair
    }

    package func server(_ pair: Pair? = nil) throws -> TLSContext {
        let pair = try pair ?? issue()
        return try TLSContext(certificatePath: pair.certificate, keyPath: pair.key)
    }

    package func client() throws -> TLSContext { try TLSContext(TLSSettings(authorityPath: authority.certificate)) }

    package func openssl(_ arguments: [String], key: String? = nil) throws {
        let curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-keyout"]
        let outcome = try TestProcess("/usr/bin/openssl", arguments + (key.map { curve + [$0] } ?? [])).wait()
        try #require(outcome.status == 0, "openssl \(arguments.first ?? "") failed: \(outcome.errors)")
    }
}
