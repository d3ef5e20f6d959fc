/// Every setting of queues.yaml, with its unit, default and range, and the environment variable that overrides it.
///
/// The variable of a setting is `CHARD_` and its path in capitals, all else than letters and digits as `_`:
/// `worker.grace_period` is `CHARD_WORKER_GRACE_PERIOD`, `queues.inference.concurrency` is
/// `CHARD_QUEUES_INFERENCE_CONCURRENCY`. Only the two URLs have the names that Celery gave them. Lists are separated by
/// commas (broker URLs by `;`). Durations are seconds or a number with `ms`, `s`, `m`, `h`, `d`; sizes are bytes or a
/// number with `kB`, `MB`, `GB`, `KiB`, `MiB`, `GiB`. The file itself is named by `--config` or `CHARD_CONFIG`.
///
/// Each variable with `_FILE` behind it names a file that holds the value instead, such as a Docker secret.
public enum ConfigKeys {
    public static let fileVariable = "CHARD_CONFIG"
    /// Behind the name of a setting's variable: the value is in that file.
    public static let fileSuffix = "_FILE"
    /// Names the Python interpreter. The wheel's `chard` command sets it to the Python that it was installed in.
    package static let pythonVariable = "CHARD_PYTHON"

    public enum Root {
        public static let environment = ConfigKey(
            "environment",
            "A name such as staging that separates this deployment from others on the same servers. It selects the "
                + "virtual host, Redis keys, Consul names, databases and vector collections. Default: none."
        )
        public static let tls = ConfigKey(
            "tls",
            "Default TLS settings for all connections. A connection's own `tls` block overrides them key by key.",
            isScalar: false
        )
        public static let proxy = ConfigKey("proxy", "A forward proxy for all outgoing HTTP requests.", isScalar: false)
        package static let reload = ConfigKey(
            "reload",
            "Whether long-running programs restart to apply this file when it changes and is valid. Default: true in a "
                + "Kubernetes pod, otherwise false."
        )
        public static let broker = ConfigKey("broker", "The connection to RabbitMQ.", isScalar: false)
        public static let resultBackend = ConfigKey(
            "result_backend",
            "The store for task states and results.",
            isScalar: false
        )
        public static let management = ConfigKey("management", "RabbitMQ's management API.", isScalar: false)
        public static let worker = ConfigKey("worker", "Settings for the whole worker.", isScalar: false)
        public static let defaults = ConfigKey(
            "defaults",
            "Default settings that every queue inherits.",
            isScalar: false
        )
        public static let queues = ConfigKey(
            "queues",
            "The queues by name. Their routes are matched in this order.",
            isScalar: false
        )
        public static let tasks = ConfigKey("tasks", "Task options, by task name or pattern.", isScalar: false)
        public static let beat = ConfigKey("beat", "Periodic tasks.", isScalar: false)
        public static let partitions = ConfigKey(
            "partitions",
            "Ordered tasks: tasks with the same agent ID run in order. Disabled if this section is missing.",
            isScalar: false
        )
        public static let consul = ConfigKey(
            "consul",
            "The connection to the Consul agent. Consul is not used if this section is missing.",
            isScalar: false
        )
        public static let health = ConfigKey(
            "health",
            "The HTTP endpoints for health checks and metrics.",
            isScalar: false
        )
        public static let telemetry = ConfigKey(
            "telemetry",
            "OpenTelemetry tracing. Disabled unless an OTLP URL is set.",
            isScalar: false
        )
    }

    public enum TLS {
        public static let authority = ConfigKey(
            "ca",
            "PEM file with the trusted CA certificates, or system. Default: the system's CAs."
        )
        public static let certificate = ConfigKey(
            "certificate",
            "PEM file with the certificate to present, or none. Requires `key`."
        )
        public static let key = ConfigKey("key", "PEM file with the certificate's private key. Requires `certificate`.")
        public static let verify = ConfigKey(
            "verify",
            "Whether the server's certificate must be signed by a trusted CA. Default: true."
        )
        public static let verifyHostname = ConfigKey(
            "verify_hostname",
            "Whether the server's certificate must match its host name. Default: the value of `verify`."
        )
        public static let minVersion = ConfigKey(
            "min_version",
            "The oldest accepted TLS version: 1.2 or 1.3. Default: 1.2."
        )
        public static let requireClientCertificate = ConfigKey(
            "require_client_certificate",
            "Whether Chard's servers accept only clients with a certificate from `ca`. Default: false."
        )
        /// The keys of an outgoing connection's block.
        public static let all = [authority, certificate, key, verify, verifyHostname, minVersion]
        /// The keys of the top-level block.
        public static let shared = all + [requireClientCertificate]
        /// The block's own key in a connection's section.
        public static let block = ConfigKey(
            "tls",
            "TLS settings for this connection. They override the top-level `tls` block key by key.",
            isScalar: false
        )
    }

    /// The environment variable of the setting with that path, unless its key names another.
    public static func environmentName(of path: String) -> String {
        let bytes = path.unicodeScalars.map { scalar -> UInt8 in
            switch scalar {
            case "A"..."Z", "0"..."9": UInt8(ascii: scalar)
            case "a"..."z": UInt8(ascii: scalar) - UInt8(ascii: "a") + UInt8(ascii: "A")
            default: UInt8(ascii: "_")
            }
        }
        return "CHARD_" + String(decoding: bytes, as: UTF8.self)
    }
}
