import ChardIO
import Synchronization

/// A signature and the ID of the certificate that verifies it.
package struct MessageSignature: Sendable, Hashable {
    package var signer: String
    package var bytes: [UInt8]

    package init(signer: String, bytes: [UInt8]) { (self.signer, self.bytes) = (signer, bytes) }
}

/// This program's key and certificate. Renewed files are used within a second, once both are complete and match.
package final class Signer: Sendable {
    private struct Pair {
        var files: [SigningFile?]
        var key: RSAKey
        var certificate: SignerCertificate
    }

    private let keyPath: String
    private let certificatePath: String
    private let password: String?
    private let state: Mutex<(pair: Pair, nextCheck: MonotonicTime)>

    package init(keyPath: String, password: String?, certificatePath: String) throws(SigningError) {
        self.keyPath = keyPath
        self.password = password
        self.certificatePath = certificatePath
        let pair = try Self.load(keyPath, password, certificatePath)
        state = Mutex((pair, .now))
    }

    package var id: String { current.certificate.id }

    /// - Throws: If the certificate has expired, because every receiver would reject the message.
    package func sign(_ bytes: [UInt8], _ digest: SignatureDigest) throws(SigningError) -> MessageSignature {
        let pair = current
        guard WallClock.seconds < pair.certificate.expiry else {
            throw SigningError("cannot sign messages: \(certificatePath) has expired; renew it and its key")
        }
        return MessageSignature(signer: pair.certificate.id, bytes: try pair.key.sign(bytes, digest))
    }

    private var current: Pair {
        state.withLock { state in
            let now = MonotonicTime.now
            guard now >= state.nextCheck else { return state.pair }
            state.nextCheck = now.advanced(by: .seconds(1))
            if state.pair.files != [SigningFile(keyPath), SigningFile(certificatePath)],
                let renewed = try? Self.load(keyPath, password, certificatePath)
            {
                state.pair = renewed
            }
            return state.pair
        }
    }

    private static func load(_ keyPath: String, _ password: String?, _ path: String) throws(SigningError) -> Pair {
        guard let keyFile = SigningFile(keyPath) else { throw SigningError("there is no file \(keyPath)") }
        guard let file = SigningFile(path) else { throw SigningError("there is no file \(path)") }
        let key = try keyFile.parsed { try RSAKey(privatePEM: $0, password: password) }
        let certificate = try file.parsed { try SignerCertificate(pem: $0) }
        guard key.isPair(of: certificate.key) else {
            throw SigningError("the key in \(keyPath) does not match the certificate in \(path)")
        }
        return Pair(files: [keyFile, file], key: key, certificate: certificate)
    }
}
