import CChardRabbitMQ
import ChardIO
import Glibc

extension AMQPConnection {
    static func openSocket(
        _ state: amqp_connection_state_t,
        _ url: BrokerURL,
        _ options: AMQPOptions
    ) throws(AMQPError) -> AMQPTLSWriter? {
        let attempt = "connecting to \(url)"
        guard let socket = url.tls ? amqp_ssl_socket_new(state) : amqp_tcp_socket_new(state) else {
            throw AMQPError(.unreachable, attempt: attempt, reason: "cannot create a socket")
        }
        var limit = timeout(of: url, options).timeval
        func open() -> Int32 {
            reach(
                url.host,
                addresses: { (try? HostResolver.addresses(of: url.host)) ?? [] },
                { amqp_socket_open_noblock(socket, $0, Int32(url.port), &limit) }
            )
        }
        let status: Int32
        var writer: AMQPTLSWriter?
        if let tls = url.tlsSettings(over: options.tls) {
            (status, writer) = try withTLS(tls, on: socket, host: url.host, attempt: attempt, open: open)
        } else {
            status = open()
        }
        if status < 0 {
            throw AMQPError(.unreachable, attempt: attempt, reason: openReason(status))
        }
        return writer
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

    private static func timeout(of url: BrokerURL, _ options: AMQPOptions) -> Duration {
        url.connectTimeout.map { Duration.seconds($0) } ?? options.connectTimeout
    }

    private static func openReason(_ status: Int32) -> String {
        let text = String(cString: amqp_error_string2(status))
        switch amqp_status_enum(rawValue: status) {
        case AMQP_STATUS_SSL_PEER_VERIFY_FAILED, AMQP_STATUS_SSL_CONNECTION_FAILED:
            return "\(text); check the client certificate, and that the port is the broker's port for TLS (default 5671)"
        case AMQP_STATUS_SOCKET_ERROR:
            return "connection refused or host unreachable; is the broker running there?"
        default:
            return "\(text); is the broker running there?"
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
        let heartbeat = Int32(clamping: url.heartbeat ?? options.heartbeat)
        let reply =
            url.loginMethod == .external
            ? chard_amqp_login_external(state, url.virtualHost, 0, 131_072, heartbeat, &properties)
            : chard_amqp_login(state, url.virtualHost, 0, 131_072, heartbeat, &properties, url.user, url.password)
        guard reply.reply_type != AMQP_RESPONSE_NORMAL else { return }
        let attempt = "logging in to \(url)"
        // With TLS 1.3, the broker rejects a client certificate only after the handshake.
        if url.tls, let refusal = TLSError.pending(), refusal.cause == .refusal {
            throw AMQPError(.unreachable, attempt: attempt, reason: explain(refusal))
        }
        if reply.library_error == AMQP_STATUS_BROKER_UNSUPPORTED_SASL_METHOD.rawValue {
            let reason =
                url.loginMethod == .external
                ? "the broker does not offer login by certificate; enable the plugin rabbitmq_auth_mechanism_ssl, add "
                    + "EXTERNAL to its auth_mechanisms, and check the client certificate"
                : "the broker does not offer login by password; set broker.login_method to external"
            throw AMQPError(.accessRefused, attempt: attempt, reason: reason)
        }
        throw loginError(error(reply, attempt: attempt), url)
    }

    /// A broker that refuses a login closes the connection; that is not a lost connection.
    private static func loginError(_ error: AMQPError, _ url: BrokerURL) -> AMQPError {
        guard case .connectionLost(let replyCode) = error.code else { return error }
        switch replyCode {
        case Int(AMQP_ACCESS_REFUSED), Int(AMQP_NOT_ALLOWED):
            RefusedLogins.note()
            let reason = error.reason.dropLast(error.reason.hasSuffix(".") ? 1 : 0)
            let advice =
                url.loginMethod == .external
                ? "check that the client certificate names a user with access to the virtual host"
                : "check the user, the password and the virtual host in the broker URL"
            return AMQPError(.accessRefused, attempt: error.attempt, reason: "\(reason); \(advice)")
        case 0:
            let ports =
                url.tls
                ? "the port is its AMQP port for TLS (default 5671), and that it accepts the client certificate"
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
