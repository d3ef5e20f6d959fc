import CeleryWorker

extension ConfigKeys {
    /// The keys of the section `gateway` that configure the server itself.
    enum Gateway {
        static let address = ConfigKey("address", "The address to listen on. Default: 127.0.0.1.")
        static let port = ConfigKey("port", "The port to listen on, or 0 for any free port. Default: 8080.")
        static let timeout = ConfigKey(
            "timeout",
            "How long a request waits for the broker or Redis before it gets 503, 100ms to 1m. A send can take "
                + "longer while the gateway connects or declares a queue. A cancel that got 503 may have taken effect. "
                + "Default: 2s."
        )
        static let retention = ConfigKey(
            "retention",
            "How long tasks and idempotency keys are remembered, 1m to 90d, and at most result_backend.expires. "
                + "Default: 1d."
        )
        static let maxWait = ConfigKey("max_wait", "The longest `Prefer: wait`, 1s to 1h. Default: 1m.")
        static let maxConnections = ConfigKey(
            "max_connections",
            "The most connections of one replica, 1 to 1000000. Default: 16000."
        )
        static let drainDelay = ConfigKey(
            "drain_delay",
            "How long a replica keeps accepting requests after SIGTERM while /ready fails, up to 1m. Default: 0s."
        )
        static let checkTaskNames = ConfigKey(
            "check_task_names",
            "Whether to ask the workers for their tasks and result settings, and reject a task that no worker of its queue has registered. Default: true."
        )
        static let corsOrigins = ConfigKey(
            "cors_origins",
            "The origins whose web pages may call the gateway, a list such as [https://app.example.com], or *. Default: none."
        )
        static let certificate = ConfigKey(
            "tls_certificate",
            "Another name for `tls.certificate`."
        )
        static let privateKey = ConfigKey("tls_key", "Another name for `tls.key`.")
        static let all = [
            address, port, timeout, retention, maxWait, maxConnections, drainDelay, checkTaskNames, corsOrigins,
            ServerTLS.block, certificate, privateKey,
        ]
    }
}
