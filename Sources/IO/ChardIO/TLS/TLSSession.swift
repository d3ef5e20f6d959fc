import CChardOpenSSL

/// One TLS connection without a socket. Its owner moves the bytes to and from the peer.
///
/// Any call may produce bytes for the peer. One that throws produces an alert, and ends the connection. Only one thread
/// may use it at a time.
package final class TLSSession {
    /// The outcome of one read.
    package enum Reading: Hashable {
        /// This many bytes of plaintext were read.
        case bytes(Int)
        /// More bytes from the peer are needed.
        case nothing
        /// The peer has closed its side (close_notify).
        case end
    }

    private let connection: OpaquePointer
    /// The buffer of bytes from the peer to OpenSSL, owned by `connection`.
    private let received: OpaquePointer
    /// The buffer of bytes from OpenSSL to the peer, owned by `connection`.
    private let unsent: OpaquePointer
    private let host: String
    private var isBroken = false

    /// - Parameter host: For a client, the server's name or IP address.
    package init(_ context: TLSContext, host: String = "") throws(TLSError) {
        ERR_clear_error()
        guard let connection = SSL_new(context.pointer), let received = BIO_new(BIO_s_mem()),
            let unsent = BIO_new(BIO_s_mem())
        else { throw TLSError("starting TLS: \(TLSError.lastReason())") }
        SSL_set_bio(connection, received, unsent)
        self.connection = connection
        self.received = received
        self.unsent = unsent
        self.host = Self.certificateName(of: host)
        if context.isServer {
            SSL_set_accept_state(connection)
        } else {
            SSL_set_connect_state(connection)
            try setHost(isVerified: context.verifiesHostname)
        }
    }

    deinit { SSL_free(connection) }

    /// The host name as a certificate spells it, which is without a trailing dot for the DNS root.
    package static func certificateName(of host: String) -> String {
        host.hasSuffix(".") ? String(host.dropLast()) : host
    }

    private func setHost(isVerified: Bool) throws(TLSError) {
        let isAddress = HostResolver.isNumeric(host)
        // Without a name, OpenSSL accepts any certificate.
        guard !host.isEmpty || !isVerified else { throw TLSError("no host name to verify the certificate against") }
        if isVerified {
            let parameters = SSL_get0_param(connection)
            X509_VERIFY_PARAM_set_hostflags(parameters, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
            let status =
                isAddress
                ? X509_VERIFY_PARAM_set1_ip_asc(parameters, host)
                : X509_VERIFY_PARAM_set1_host(parameters, host, host.utf8.count)
            guard status == 1 else { throw TLSError("\(host) is not a valid host name") }
        }
        // Servers with several certificates choose by SNI, which must not be an address (RFC 6066).
        guard host.isEmpty || isAddress || chard_tls_set_server_name(connection, host) == 1 else {
            throw TLSError("\(host) is not a valid host name")
        }
    }

    /// Buffers bytes from the peer for the following calls.
    package func receive(_ bytes: UnsafeRawBufferPointer) {
        guard !bytes.isEmpty else { return }
        var count = 0
        precondition(BIO_write_ex(received, bytes.baseAddress, bytes.count, &count) == 1, "out of memory")
    }

    /// The number of bytes that must be sent to the peer.
    package var unsentCount: Int { BIO_ctrl_pending(unsent) }

    /// Moves bytes that must be sent to the peer into the buffer.
    ///
    /// - Returns: The number of bytes.
    package func takeUnsent(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        var count = 0
        return BIO_read_ex(unsent, buffer.baseAddress, buffer.count, &count) == 1 ? count : 0
    }

    /// Continues the handshake as far as the peer's bytes allow.
    ///
    /// - Returns: Whether the handshake is complete, so that bytes can be read and written.
    package func handshake() throws(TLSError) -> Bool {
        switch try perform({ SSL_do_handshake(connection) }) {
        case SSL_ERROR_NONE: return true
        case SSL_ERROR_ZERO_RETURN: throw TLSError("the peer closed the connection during the TLS handshake")
        default: return false
        }
    }

    /// Decrypts received bytes into the buffer.
    package func read(into buffer: UnsafeMutableRawBufferPointer) throws(TLSError) -> Reading {
        var count = 0
        switch try perform({ SSL_read_ex(connection, buffer.baseAddress, buffer.count, &count) }) {
        case SSL_ERROR_NONE: return .bytes(count)
        case SSL_ERROR_ZERO_RETURN: return .end
        default: return .nothing
        }
    }

    /// Encrypts bytes, after the handshake. The output is buffered, so write large amounts in parts.
    package func write(_ bytes: UnsafeRawBufferPointer) throws(TLSError) {
        guard !bytes.isEmpty else { return }
        var count = 0
        let state = try perform { SSL_write_ex(connection, bytes.baseAddress, bytes.count, &count) }
        guard state == SSL_ERROR_NONE else { throw TLSError("the connection is closed for writing") }
    }

    /// Sends close_notify. Further bytes from the peer can still be read.
    package func close() {
        // OpenSSL forbids a shutdown during the handshake or after an error.
        guard !isBroken, SSL_is_init_finished(connection) == 1 else { return }
        SSL_shutdown(connection)
    }

    /// Runs an OpenSSL call, and throws if it has broken the connection.
    ///
    /// - Returns: The result of `SSL_get_error` for a call that did not fail.
    private func perform(_ call: () -> Int32) throws(TLSError) -> Int32 {
        guard !isBroken else { throw TLSError("the connection is closed") }
        // `SSL_get_error` also sees errors that the thread's earlier calls have left.
        ERR_clear_error()
        let state = SSL_get_error(connection, call())
        switch state {
        case SSL_ERROR_NONE, SSL_ERROR_ZERO_RETURN, SSL_ERROR_WANT_READ: return state
        default:
            isBroken = true
            throw failure
        }
    }

    private var failure: TLSError {
        let code = ERR_peek_error()
        let isVerifyFailure =
            ERR_GET_LIB(code) == ERR_LIB_SSL && ERR_GET_REASON(code) == SSL_R_CERTIFICATE_VERIFY_FAILED
        guard isVerifyFailure else { return .last() }
        return TLSError(verdict: Int32(truncatingIfNeeded: SSL_get_verify_result(connection)), host: host)
    }
}
