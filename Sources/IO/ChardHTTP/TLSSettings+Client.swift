import CChardOpenSSL
import ChardIO

extension TLSSettings {
    /// The same, after a look at its files: one that can't be used would else fail the first request, without its name.
    ///
    /// - Throws: `ServiceError` that names the file.
    package func checked(attempt: String) throws(ServiceError) -> TLSSettings {
        let isCertificate = { file in
            let certificate = PEM_read_bio_X509(file, nil, nil, nil)
            X509_free(certificate)
            return certificate != nil
        }
        let isKey = { file in
            // Without a function OpenSSL asks for the password of a key at the terminal.
            let key = PEM_read_bio_PrivateKey(file, nil, { _, _, _, _ in -1 }, nil)
            EVP_PKEY_free(key)
            return key != nil
        }
        try Self.check(authorityPath, attempt, isCertificate)
        try Self.check(certificatePath, attempt, isCertificate)
        if certificatePath != nil { try Self.check(keyPath ?? certificatePath, attempt, isKey) }
        return self
    }

    private static func check(
        _ path: String?,
        _ attempt: String,
        _ isReadable: (OpaquePointer) -> Bool
    ) throws(ServiceError) {
        // What went wrong here is no news for the next who uses OpenSSL in this thread.
        defer { ERR_clear_error() }
        guard let path else { return }
        let file = BIO_new_file(path, "r")
        defer { BIO_free(file) }
        guard let file, isReadable(file) else {
            throw ServiceError(
                code: .unreachable,
                attempt: attempt,
                reason: "cannot read \(path) as PEM; check that the file exists and that this user can read it"
            )
        }
    }
}
