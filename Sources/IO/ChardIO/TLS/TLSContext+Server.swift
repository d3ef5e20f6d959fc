import CChardOpenSSL

extension TLSContext {
    /// Creates a server's context, which may require client certificates.
    package convenience init(server settings: TLSSettings) throws(TLSError) {
        guard let certificate = settings.certificatePath else { throw TLSError("no certificate is set") }
        try self.init(isServer: true, verifiesHostname: false, minimumVersion: settings.minimumVersion)
        try load(certificatePath: certificate, keyPath: settings.keyPath ?? certificate)
        // All bits are set if the certificate does not restrict its usage.
        let usage = X509_get_extended_key_usage(SSL_CTX_get0_certificate(pointer))
        guard usage & UInt32(XKU_SSL_SERVER | XKU_ANYEKU) != 0 else {
            throw TLSError("\(certificate): the certificate is not for servers (it lacks serverAuth)", .refusal)
        }
        if settings.requiresClientCertificate { try requireClientCertificates(authorityPath: settings.authorityPath) }
    }

    private func requireClientCertificates(authorityPath: String?) throws(TLSError) {
        // With the system's CAs, anyone could get a certificate that passes.
        guard let authority = authorityPath else { throw TLSError("no CA is set for client certificates") }
        guard SSL_CTX_load_verify_file(pointer, authority) == 1 else {
            throw TLSError("\(authority): \(TLSError.lastReason())", .authority)
        }
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(pointer), UInt(X509_V_FLAG_PARTIAL_CHAIN))
        SSL_CTX_set_verify(pointer, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nil)

        // Browsers offer only the certificates of these CAs.
        if let names = SSL_load_client_CA_file(authority) { SSL_CTX_set_client_CA_list(pointer, names) }
        ERR_clear_error()

        // A resumed session skips verification, so it would outlive the client's certificate.
        SSL_CTX_set_options(pointer, Self.noTickets)
        SSL_CTX_set_num_tickets(pointer, 0)
    }

    /// `SSL_OP_NO_TICKET`, a macro that Swift cannot import.
    private static let noTickets: UInt64 = 1 << 14
}
