import CChardOpenSSL
import CChardRabbitMQ
import ChardIO
import Glibc

extension AMQPConnection {
    static func openSocket(
        _ state: amqp_connection_state_t,
        _ url: BrokerURL,
        _ options: AMQPOptions
    ) throws(AMQPError) {
        let attempt = "connecting to \(url)"
        guard let socket = url.tls ? amqp_ssl_socket_new(state) : amqp_tcp_socket_new(state) else {
            throw AMQPError(.unreachable, attempt: attempt, reason: "cannot create a socket")
        }
        let tls = url.tls ? url.tlsSettings ?? options.tls : nil
        if let tls { try configureTLS(socket, tls, host: url.host, attempt: attempt) }
        var limit = timeout(of: url, options).timeval
        let status = reach(
            url.host,
            addresses: {
                if let tls, tls.verifiesPeer, tls.verifiesHostname { lookFor(url.host, in: socket) }
                return (try? HostResolver.addresses(of: url.host)) ?? []
            },
            { amqp_socket_open_noblock(socket, $0, Int32(url.port), &limit) }
        )
        if status < 0 {
            throw AMQPError(.unreachable, attempt: attempt, reason: openReason(status, host: url.host))
        }
    }

    /// Connects to a host, by its other addresses if one is silent: librabbitmq goes on only after one that refuses.
    ///
    /// - Parameters:
    ///   - addresses: Asked for when they are needed.
    ///   - open: Connects to a name or an address; its answer is librabbitmq's.
    static func reach(_ host: String, addresses: () -> [String], _ open: (String) -> Int32) -> Int32 {
        let status = open(host)
        guard status == AMQP_STATUS_TIMEOUT.rawValue else { return status }
        let all = addresses()
        guard all.count > 1 else { return status }
        // The last ones are those that were not tried.
        for address in all.reversed() where open(address) >= 0 { return AMQP_STATUS_OK.rawValue }
        return status
    }

    /// Lets OpenSSL look for the host in the certificate. librabbitmq knows no addresses there, and only the name that it has
    /// connected to.
    private static func lookFor(_ host: String, in socket: OpaquePointer) {
        amqp_ssl_socket_set_verify_hostname(socket, 0)
        let rules = SSL_CTX_get0_param(OpaquePointer(amqp_ssl_socket_get_context(socket)))
        if HostResolver.isNumeric(host) {
            X509_VERIFY_PARAM_set1_ip_asc(rules, host)
        } else {
            X509_VERIFY_PARAM_set_hostflags(rules, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
            X509_VERIFY_PARAM_set1_host(rules, host, host.utf8.count)
        }
    }

    private static func timeout(of url: BrokerURL, _ options: AMQPOptions) -> Duration {
        url.connectTimeout.map { Duration.seconds($0) } ?? options.connectTimeout
    }

    private static func openReason(_ status: Int32, host: String) -> String {
        let text = String(cString: amqp_error_string2(status))
        switch amqp_status_enum(rawValue: status) {
        case AMQP_STATUS_SSL_HOSTNAME_VERIFY_FAILED:
            return "\(text); the certificate does not match the host in the URL"
        case AMQP_STATUS_SSL_PEER_VERIFY_FAILED, AMQP_STATUS_SSL_CONNECTION_FAILED:
            let name = HostResolver.isNumeric(host) ? ", whether the broker's certificate is valid for \(host)," : ""
            return "\(text); check the trusted CAs (ssl_ca_certs)\(name) and the client certificate"
        case AMQP_STATUS_SOCKET_ERROR:
            return "connection refused or host unreachable; is the broker running there?"
        default:
            return "\(text); is the broker running there?"
        }
    }

    private static func configureTLS(
        _ socket: OpaquePointer,
        _ tls: TLSSettings,
        host: String,
        attempt: String
    ) throws(AMQPError) {
        // Debian's OpenSSL settings decide the versions; this only rules out what no longer counts as TLS.
        amqp_ssl_socket_set_ssl_versions(socket, AMQP_TLSv1_2, AMQP_TLSvLATEST)
        amqp_ssl_socket_set_verify_peer(socket, tls.verifiesPeer ? 1 : 0)
        amqp_ssl_socket_set_verify_hostname(socket, tls.verifiesPeer && tls.verifiesHostname ? 1 : 0)
        if tls.verifiesPeer, tls.verifiesHostname, HostResolver.isNumeric(host) { lookFor(host, in: socket) }
        let authorities = tls.authorityPath ?? "/etc/ssl/certs/ca-certificates.crt"
        if tls.verifiesPeer, amqp_ssl_socket_set_cacert(socket, authorities) < 0 {
            throw AMQPError(
                .invalid,
                attempt: attempt,
                reason: "cannot read the trusted certificates in \(authorities)"
            )
        }
        guard let certificate = tls.certificatePath else { return }
        let key = tls.keyPath ?? certificate
        if amqp_ssl_socket_set_key(socket, certificate, key) < 0 {
            throw AMQPError(
                .invalid,
                attempt: attempt,
                reason: "cannot use the client certificate in \(certificate) with the key in \(key)"
            )
        }
    }

    /// Lets the kernel notice a peer that vanished without a word, also while our own data waits to be sent.
    static func watchForDeadPeer(_ descriptor: Int32, heartbeat: Int) {
        var on: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_KEEPALIVE, &on, socklen_t(MemoryLayout<Int32>.size))
        guard heartbeat > 0 else { return }
        var milliseconds = UInt32(clamping: heartbeat * 2000)
        // TCP_USER_TIMEOUT is 18 in linux/tcp.h; the Glibc module does not have it.
        setsockopt(descriptor, Int32(IPPROTO_TCP), 18, &milliseconds, socklen_t(MemoryLayout<UInt32>.size))
    }

    static func logIn(_ state: amqp_connection_state_t, _ url: BrokerURL, _ options: AMQPOptions) throws(AMQPError) {
        var limit = timeout(of: url, options).timeval
        amqp_set_handshake_timeout(state, &limit)
        let builder = AMQPTableBuilder()
        var properties = builder.table([
            "product": .string("Chard"),
            "connection_name": .string(options.connectionName),
            "capabilities": .table([
                "connection.blocked": .bool(true), "consumer_cancel_notify": .bool(true), "basic.nack": .bool(true),
                "publisher_confirms": .bool(true), "authentication_failure_close": .bool(true),
            ]),
        ])
        let reply = chard_amqp_login(
            state,
            url.virtualHost,
            0,
            131_072,
            Int32(clamping: url.heartbeat ?? options.heartbeat),
            &properties,
            url.user,
            url.password
        )
        guard reply.reply_type != AMQP_RESPONSE_NORMAL else { return }
        throw loginError(error(reply, attempt: "logging in to \(url)"), isTLS: url.tls)
    }

    /// A broker that refuses a login closes the connection; that is not a lost connection.
    private static func loginError(_ error: AMQPError, isTLS: Bool) -> AMQPError {
        guard case .connectionLost(let replyCode) = error.code else { return error }
        switch replyCode {
        case Int(AMQP_ACCESS_REFUSED), Int(AMQP_NOT_ALLOWED):
            RefusedLogins.note()
            let reason = error.reason.dropLast(error.reason.hasSuffix(".") ? 1 : 0)
            return AMQPError(
                .accessRefused,
                attempt: error.attempt,
                reason: "\(reason); check the user, the password and the virtual host in the broker URL"
            )
        case 0:
            let ports =
                isTLS
                ? "the port is its AMQP port for TLS (default 5671)"
                : "the port is its AMQP port (default 5672), or use amqps:// for its TLS port (default 5671)"
            return AMQPError(
                .unreachable,
                attempt: error.attempt,
                reason: "\(error.reason); if the broker is running, check that \(ports)"
            )
        default: return AMQPError(.unreachable, attempt: error.attempt, reason: error.reason)
        }
    }
}
