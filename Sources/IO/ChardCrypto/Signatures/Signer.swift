import ChardIO
import Synchronization

/// A signature and the ID of the certificate that verifies it.
package struct MessageSignature: Sendable, Hashable {
    package var signer: String
    package var bytes: [UInt8]

    package init(signer: String, bytes: [UInt8]) {
        self.signer = signer
        self.bytes = bytes
    }
}

/// Signs messages with this program's key and certificate.
///
/// Renewed files are used within a second, once both are complete and match.
package final class Signer: Sendable {
    private struct Credentials {
        /// The versions of the key file and the certificate file that were read.
        var files: [SigningFile?]
        var key: RSAKey
        var certificate: SignerCertificate
    }

    private let keyPath: String
    private let certificatePath: String
    private let password: String?
    private let state: Mutex<(credentials: Credentials, nextCheck: MonotonicTime)>

    package init(keyPath: String, password: String?, certificatePath: String) throws(SigningError) {
        self.keyPath = keyPath
        self.password = password
        self.certificatePath = certificatePath
        let credentials = try Self.load(keyPath: keyPath, password: password, certificatePath: certificatePath)
        state = Mutex((credentials, .now))
    }

    /// The ID of the current certificate, which receivers use to find it.
    package var id: String { current.certificate.id }

    /// - Throws: If the certificate has expired, because every receiver would reject the message.
    package func sign(_ bytes: [UInt8], _ digest: SignatureDigest) throws(SigningError) -> MessageSignature {
        let credentials = current
        guard WallClock.seconds < credentials.certificate.expiry else {
            throw SigningError("cannot sign messages: \(certificatePath) has expired; renew it and its key")
        }
        return MessageSignature(signer: credentials.certificate.id, bytes: try credentials.key.sign(bytes, digest))
    }

    private var current: Credentials {
        state.withLock { state in
            let now = MonotonicTime.now
            guard now >= state.nextCheck else { return state.credentials }
            state.nextCheck = now.advanced(by: .seconds(1))
            if state.credentials.files != [SigningFile(keyPath), SigningFile(certificatePath)],
                let renewed = try? Self.load(keyPath: keyPath, password: password, certificatePath: certificatePath)
            {
                state.credentials = renewed
            }
            return state.credentials
        }
    }

    private static func load(
        keyPath: String,
        password: String?,
        certificatePath: String
    ) throws(SigningError) -> Credentials {
        guard let keyFile = SigningFile(keyPath) else { throw SigningError("there is no file \(keyPath)") }
        guard let certificateFile = SigningFile(certificatePath) else {
            throw SigningError("there is no file \(certificatePath)")
        }
        let key = try keyFile.parsed { try RSAKey(privatePEM: $0, password: password) }
        let certificate = try certificateFile.parsed { try SignerCertificate(pem: $0) }
        guard key.isPair(of: certificate.key) else {
            throw SigningError("the key in \(keyPath) does not match the certificate in \(certificatePath)")
        }
        return Credentials(files: [keyFile, certificateFile], key: key, certificate: certificate)
    }
}
