import CChardOpenSSL
import CChardRabbitMQ
import ChardIO

/// What librabbitmq does not expose about its last handshake.
private struct Handshake {
    var verifyResult = X509_V_OK
    var connection: OpaquePointer?
}

extension AMQPConnection {
    /// Runs `open` with the socket configured for TLS. The files are read each time, so renewed ones take effect.
    ///
    /// - Returns: librabbitmq's status, and a writer if the connection was established.
    /// - Throws: If the failure is caused by TLS.
    static func withTLS(
        _ tls: TLSSettings,
        on socket: OpaquePointer,
        host: String,
        attempt: String,
        open: () -> Int32
    ) throws(AMQPError) -> (status: Int32, writer: AMQPTLSWriter?) {
        // A renewal may be half written, so an unusable file is retried like an unreachable broker.
        func failure(_ reason: String) -> AMQPError { AMQPError(.unreachable, attempt: attempt, reason: reason) }

        guard let context = OpaquePointer(amqp_ssl_socket_get_context(socket)) else {
            throw failure("cannot prepare TLS")
        }
        do throws(TLSError) { try tls.configure(client: context) } catch { throw failure(error.description) }
        chard_tls_forbid_renegotiation(context)
        amqp_ssl_socket_set_verify_peer(socket, tls.verifiesPeer ? 1 : 0)
        // librabbitmq cannot match IP addresses, and knows only the address if we have resolved the name.
        amqp_ssl_socket_set_verify_hostname(socket, 0)
        if tls.verifiesPeer, tls.verifiesHostname, !require(host, in: context) {
            throw failure("\(host) is not a valid host name")
        }

        var handshake = Handshake()
        let status = withUnsafeMutablePointer(to: &handshake) { handshake in
            SSL_CTX_set_cert_verify_callback(
                context,
                { store, handshake in
                    let result = X509_verify_cert(store)
                    handshake?.assumingMemoryBound(to: Handshake.self).pointee = Handshake(
                        verifyResult: X509_STORE_CTX_get_error(store),
                        connection: OpaquePointer(
                            X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx())
                        )
                    )
                    return result
                },
                handshake
            )
            defer { SSL_CTX_set_cert_verify_callback(context, nil, nil) }
            return withServerName(of: host, in: context, open)
        }

        guard status < 0 else {
            guard let connection = handshake.connection else { throw failure("the broker sent no certificate") }
            return (status, AMQPTLSWriter(connection))
        }

        let pending = TLSError.pending()
        let verifyResult = handshake.verifyResult
        if tls.verifiesPeer, verifyResult != X509_V_OK {
            throw failure(explain(TLSError(verdict: verifyResult, host: host)))
        }
        if let pending { throw failure(explain(pending)) }
        return (status, nil)
    }

    /// Describes a TLS error together with the setting that is likely to fix it.
    static func explain(_ error: TLSError) -> String {
        let optOut = "to skip verification, set broker.tls.verify to false (CHARD_BROKER_TLS_VERIFY)"
        return switch error.cause {
        case .authority: "\(error); set broker.tls.ca to the broker's CA (CHARD_BROKER_TLS_CA); \(optOut)"
        case .date: "\(error); renew the broker's certificate, or check this machine's clock; \(optOut)"
        case .name:
            """
            \(error); use a name from the certificate in the URL; to accept any name from the CA in broker.tls.ca, \
            set broker.tls.verify_hostname to false (CHARD_BROKER_TLS_VERIFY_HOSTNAME)
            """
        case .refusal: "\(error); check the client certificate and min_version in broker.tls"
        case .noTLS: "\(error); check that the port is the broker's AMQP port for TLS (default 5671)"
        case .other: "TLS error: \(error)"
        }
    }

    /// librabbitmq sends whatever it connects to as the server name (SNI), even an address, which RFC 6066 forbids.
    /// This replaces it when the handshake starts.
    private static func withServerName(of host: String, in context: OpaquePointer, _ open: () -> Int32) -> Int32 {
        TLSSession.certificateName(of: host).withCString { name in
            SSL_CTX_set_ex_data(context, 0, HostResolver.isNumeric(host) ? nil : UnsafeMutablePointer(mutating: name))
            SSL_CTX_set_info_callback(context) { connection, event, _ in
                guard event & SSL_CB_HANDSHAKE_START != 0 else { return }
                let name = SSL_CTX_get_ex_data(SSL_get_SSL_CTX(connection), 0)
                _ = chard_tls_set_server_name(connection, name?.assumingMemoryBound(to: CChar.self))
            }
            defer {
                SSL_CTX_set_info_callback(context, nil)
                SSL_CTX_set_ex_data(context, 0, nil)
            }
            return open()
        }
    }

    /// Makes OpenSSL check that the certificate is for `host`. Returns false if `host` is not a valid name or address.
    private static func require(_ host: String, in context: OpaquePointer) -> Bool {
        let parameters = SSL_CTX_get0_param(context)
        if HostResolver.isNumeric(host) { return X509_VERIFY_PARAM_set1_ip_asc(parameters, host) == 1 }
        let name = TLSSession.certificateName(of: host)
        X509_VERIFY_PARAM_set_hostflags(parameters, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
        // OpenSSL accepts any certificate for an empty name.
        return !name.isEmpty && X509_VERIFY_PARAM_set1_host(parameters, name, name.utf8.count) == 1
    }
}
