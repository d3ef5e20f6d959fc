import CChardOpenSSL

/// The TLS configuration that a server's or a client's connections share: the certificate and the trusted CAs.
package final class TLSContext: @unchecked Sendable {
    /// OpenSSL's `SSL_CTX`. Only the initializers change it, and after that all threads may use it.
    let pointer: OpaquePointer
    let isServer: Bool
    /// Whether the peer's certificate must match the host name.
    let verifiesHostname: Bool

    /// Creates a server's context.
    ///
    /// - Parameters:
    ///   - certificatePath: A PEM file with the certificate, followed by its intermediate CAs.
    ///   - keyPath: A PEM file with the matching key, without a password.
    package convenience init(certificatePath: String, keyPath: String) throws(TLSError) {
        try self.init(isServer: true, verifiesHostname: false)
        try load(certificatePath: certificatePath, keyPath: keyPath)
    }

    /// Creates a context for connections to servers.
    package convenience init(_ settings: TLSSettings = TLSSettings()) throws(TLSError) {
        try self.init(isServer: false, verifiesHostname: settings.verifiesPeer && settings.verifiesHostname)
        try settings.configure(client: pointer)
    }

    init(isServer: Bool, verifiesHostname: Bool, minimumVersion: TLSSettings.Version = .v1_2) throws(TLSError) {
        chard_openssl_prepare()
        ERR_clear_error()
        guard let context = SSL_CTX_new(isServer ? TLS_server_method() : TLS_client_method()) else {
            throw Self.failure("preparing TLS")
        }
        pointer = context
        self.isServer = isServer
        self.verifiesHostname = verifiesHostname
        guard chard_tls_require_version(pointer, minimumVersion.number) == 1 else {
            throw Self.failure("requiring TLS \(minimumVersion.rawValue)")
        }
        chard_tls_forbid_renegotiation(pointer)
        // Clients keep the state for resuming a session, and idle connections release their buffers.
        chard_tls_keep_no_sessions(pointer)
        chard_tls_set_mode(pointer, Int(SSL_MODE_RELEASE_BUFFERS))
        // OpenSSL would ask for the password of a key at the terminal.
        SSL_CTX_set_default_passwd_cb(pointer) { _, _, _, _ in -1 }
    }

    deinit { SSL_CTX_free(pointer) }

    func load(certificatePath: String, keyPath: String) throws(TLSError) {
        guard SSL_CTX_use_certificate_chain_file(pointer, certificatePath) == 1 else {
            throw Self.failure(certificatePath)
        }
        guard SSL_CTX_use_PrivateKey_file(pointer, keyPath, SSL_FILETYPE_PEM) == 1,
            SSL_CTX_check_private_key(pointer) == 1
        else { throw Self.failure(keyPath) }
    }

    /// OpenSSL's last error, prefixed with the file or the operation that has failed.
    static func failure(_ subject: String) -> TLSError { TLSError("\(subject): \(TLSError.lastReason())") }
}
