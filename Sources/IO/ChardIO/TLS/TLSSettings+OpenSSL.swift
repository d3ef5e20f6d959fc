import CChardOpenSSL
import Glibc

extension TLSSettings {
    /// The file with the system's CAs, or Debian's location if there is none.
    package static var systemBundle: String { SystemAuthorities.file ?? SystemAuthorities.locations[0] }

    /// `SSL_CERT_FILE`, for libraries that do not read it themselves.
    package static var environmentBundle: String? {
        guard let value = getenv("SSL_CERT_FILE") else { return nil }
        let path = String(cString: value)
        return path.isEmpty ? nil : path
    }

    /// Reads the files into a client's `SSL_CTX`. The host name is set for each connection.
    package func configure(client context: OpaquePointer) throws(TLSError) {
        ERR_clear_error()
        guard chard_tls_require_version(context, minimumVersion.number) == 1 else {
            throw TLSContext.failure("requiring TLS \(minimumVersion.rawValue)")
        }
        // OpenSSL would ask for the password of a key at the terminal.
        SSL_CTX_set_default_passwd_cb(context) { _, _, _, _ in -1 }
        try loadAuthorities(into: context)
        try loadClientCertificate(into: context)
    }

    private func loadAuthorities(into context: OpaquePointer) throws(TLSError) {
        if let path = authorityPath {
            guard SSL_CTX_load_verify_file(context, path) == 1 else { throw TLSContext.failure(path) }
        } else if verifiesPeer {
            try Self.trustSystem(context)
        }
        if let authorityText { try Self.trust(pem: authorityText, in: context) }
        if verifiesPeer { SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil) }
        // The file may hold only the server's own certificate, or an intermediate CA.
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), UInt(X509_V_FLAG_PARTIAL_CHAIN))
    }

    private func loadClientCertificate(into context: OpaquePointer) throws(TLSError) {
        guard let certificatePath else { return }
        guard SSL_CTX_use_certificate_chain_file(context, certificatePath) == 1 else {
            throw TLSContext.failure(certificatePath)
        }
        let key = keyPath ?? certificatePath
        guard SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) == 1, SSL_CTX_check_private_key(context) == 1
        else { throw TLSContext.failure(key) }
    }

    private static func trust(pem: String, in context: OpaquePointer) throws(TLSError) {
        let count = pem.withCString { characters in
            guard let text = BIO_new_mem_buf(characters, -1) else { return 0 }
            defer { BIO_free(text) }
            var count = 0
            while let certificate = PEM_read_bio_X509_AUX(text, nil, { _, _, _, _ in -1 }, nil) {
                defer { X509_free(certificate) }
                if X509_STORE_add_cert(SSL_CTX_get_cert_store(context), certificate) == 1 { count += 1 }
            }
            return count
        }
        // Reaching the end of the text leaves an error in OpenSSL's queue.
        ERR_clear_error()
        if count == 0 { throw TLSError("ssl_ca_data contains no PEM certificate") }
    }

    private static func trustSystem(_ context: OpaquePointer) throws(TLSError) {
        guard SSL_CTX_set_default_verify_paths(context) == 1 else { throw TLSContext.failure("the system's CA store") }
        if let path = environmentBundle {
            // OpenSSL skips the file silently if it is unusable.
            guard SSL_CTX_load_verify_file(context, path) == 1 else {
                throw TLSContext.failure("SSL_CERT_FILE=\(path)")
            }
        } else if access(X509_get_default_cert_dir(), F_OK) != 0 {
            // The wheel's OpenSSL looks in a folder that only Debian has.
            SSL_CTX_load_verify_file(context, systemBundle)
            ERR_clear_error()
        }
    }
}

extension TLSSettings.Version {
    /// The version as OpenSSL and Python number it.
    package var number: Int32 { self == .v1_3 ? TLS1_3_VERSION : TLS1_2_VERSION }
}

extension TLSError {
    /// Why OpenSSL rejected a server's certificate.
    ///
    /// - Parameter verdict: One of the `X509_V_ERR` codes.
    package init(verdict: Int32, host: String) {
        switch verdict {
        case X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH:
            self.init("the certificate is not valid for \(host)", .name)
        default:
            let reason = String(cString: X509_verify_cert_error_string(Int(verdict)))
            let isDate = [X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID].contains(verdict)
            self.init("the certificate is not trusted: \(reason)", isDate ? .date : .authority)
        }
    }

    /// Whether an error's description contains one that `init(verdict:host:)` has made.
    package static func isFailedVerification(_ description: String) -> Bool {
        description.contains("the certificate is not valid for ")
            || description.contains("the certificate is not trusted: ")
    }

    /// The TLS error that another library's last call left in this thread, if any.
    package static func pending() -> TLSError? { ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_SSL ? last() : nil }
}
