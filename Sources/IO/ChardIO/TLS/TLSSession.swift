import CChardOpenSSL

/// One TLS connection without a socket: its owner carries the bytes between it and the peer.
///
/// Each call may leave bytes for the peer, also one that throws: an alert that says why. After an error the connection
/// is over. It is used by one thread at a time.
package final class TLSSession {
    package enum Reading: Hashable {
        case bytes(Int)
        /// More has to come from the peer first.
        case nothing
        /// The peer said that nothing follows (close_notify).
        case end
    }

    private let connection: OpaquePointer
    /// Between the peer and OpenSSL; they belong to `connection`.
    private let (received, unsent): (OpaquePointer, OpaquePointer)
    private let host: String
    private var isBroken = false

    /// - Parameter host: For a client: the name or IP address that was asked for.
    package init(_ context: TLSContext, host: String = "") throws(TLSError) {
        ERR_clear_error()
        guard let connection = SSL_new(context.pointer), let received = BIO_new(BIO_s_mem()),
            let unsent = BIO_new(BIO_s_mem())
        else { throw TLSError("starting TLS: \(TLSError.lastReason())") }
        SSL_set_bio(connection, received, unsent)
        (self.connection, self.received, self.unsent) = (connection, received, unsent)
        self.host = Self.certificateName(of: host)
        if context.isServer {
            SSL_set_accept_state(connection)
        } else {
            SSL_set_connect_state(connection)
            try setHost(isVerified: context.verifiesHostname)
        }
    }

    deinit { SSL_free(connection) }

    /// A host name may end with the dot of the DNS root, which certificates leave out.
    package static func certificateName(of host: String) -> String {
        host.hasSuffix(".") ? String(host.dropLast()) : host
    }

    private func setHost(isVerified: Bool) throws(TLSError) {
        let isAddress = HostResolver.isNumeric(host)
        // OpenSSL takes any certificate when it is given no name.
        guard !host.isEmpty || !isVerified else { throw TLSError("no host name to verify the certificate against") }
        if isVerified {
            let rules = SSL_get0_param(connection)
            X509_VERIFY_PARAM_set_hostflags(rules, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
            let isSet =
                isAddress
                ? X509_VERIFY_PARAM_set1_ip_asc(rules, host)
                : X509_VERIFY_PARAM_set1_host(rules, host, host.utf8.count)
            guard isSet == 1 else { throw TLSError("\(host) is not a valid host name") }
        }
        // Servers with several certificates choose by the name; there are no addresses in it (RFC 6066).
        guard host.isEmpty || isAddress || chard_tls_set_server_name(connection, host) == 1 else {
            throw TLSError("\(host) is not a valid host name")
        }
    }

    /// Takes bytes that came from the peer; the calls that follow use them.
    package func receive(_ bytes: UnsafeRawBufferPointer) {
        guard !bytes.isEmpty else { return }
        var count = 0
        precondition(BIO_write_ex(received, bytes.baseAddress, bytes.count, &count) == 1, "out of memory")
    }

    /// How many bytes wait to be sent to the peer.
    package var unsentCount: Int { BIO_ctrl_pending(unsent) }

    /// Takes bytes that are to be sent to the peer.
    ///
    /// - Returns: How many there were.
    package func takeUnsent(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        var count = 0
        return BIO_read_ex(unsent, buffer.baseAddress, buffer.count, &count) == 1 ? count : 0
    }

    /// Goes on with the handshake as far as the peer's bytes allow.
    ///
    /// - Returns: Whether it is done, so that bytes can be read and written.
    package func handshake() throws(TLSError) -> Bool {
        switch try progress({ SSL_do_handshake(connection) }) {
        case SSL_ERROR_NONE: return true
        case SSL_ERROR_ZERO_RETURN: throw TLSError("the peer closed the connection during the TLS handshake")
        default: return false
        }
    }

    package func read(into buffer: UnsafeMutableRawBufferPointer) throws(TLSError) -> Reading {
        var count = 0
        switch try progress({ SSL_read_ex(connection, buffer.baseAddress, buffer.count, &count) }) {
        case SSL_ERROR_NONE: return .bytes(count)
        case SSL_ERROR_ZERO_RETURN: return .end
        default: return .nothing
        }
    }

    /// After the handshake. What is to be sent takes as much memory, so large amounts are better written in parts.
    package func write(_ bytes: UnsafeRawBufferPointer) throws(TLSError) {
        guard !bytes.isEmpty else { return }
        var count = 0
        let state = try progress { SSL_write_ex(connection, bytes.baseAddress, bytes.count, &count) }
        guard state == SSL_ERROR_NONE else { throw TLSError("the connection is closed for writing") }
    }

    /// Tells the peer that nothing follows (close_notify). What it still sends can be read.
    package func close() {
        // OpenSSL forbids it at other times.
        guard !isBroken, SSL_is_init_finished(connection) == 1 else { return }
        SSL_shutdown(connection)
    }

    /// - Returns: What `SSL_get_error` says of a call that did not fail.
    private func progress(_ call: () -> Int32) throws(TLSError) -> Int32 {
        guard !isBroken else { throw TLSError("the connection is closed") }
        // It looks at all that the thread's earlier calls left.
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
        let isVerdict = ERR_GET_LIB(code) == ERR_LIB_SSL && ERR_GET_REASON(code) == SSL_R_CERTIFICATE_VERIFY_FAILED
        guard isVerdict else { return .last() }
        return TLSError(verdict: Int32(truncatingIfNeeded: SSL_get_verify_result(connection)), host: host)
    }
}
