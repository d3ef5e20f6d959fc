extension ConfigKeys {
    public enum Consul {
        public static let url = ConfigKey(
            "url",
            "http:// or https:// URL of the agent on this machine, e.g. http://127.0.0.1:8500; default none: no Consul."
        )
        public static let token = ConfigKey(
            "token",
            "ACL token; default none.",
            environment: "CONSUL_HTTP_TOKEN"
        )
        public static let tokenFile = ConfigKey("token_file", "File that holds the token; give one of the two.")
        public static let datacenter = ConfigKey("datacenter", "Whose services and keys; default: the agent's own.")
        public static let timeout = ConfigKey("timeout", "Duration a request may take, 0.1 s to 10 min, default 10.")
        public static let tls = ConfigKey("tls", "Certificates for https://.", isScalar: false)
        public static let register = ConfigKey(
            "register",
            "Whether the process registers as a service, with a check of its /health; default true."
        )
        public static let service = ConfigKey(
            "service",
            "Name of the service; default chard-worker, chard-beat or chard-monitor."
        )
        public static let address = ConfigKey(
            "address",
            "Host or address by which others, and the agent's check, reach this process; default: health.address; when "
                + "that is every address, the one that leads to the agent, or the host's name when the agent is here."
        )
        public static let tags = ConfigKey("tags", "Tags beside the queues' names and the version; default none.")
        public static let meta = ConfigKey("meta", "More facts about the service, name: value.", isScalar: false)
        public static let checkInterval = ConfigKey(
            "check_interval",
            "Duration between two checks of /health, 1 s to 1 h, default 10."
        )
        public static let checkTimeout = ConfigKey(
            "check_timeout",
            "Duration that such a check may take, 0.1 s to 10 min, default 5."
        )
        public static let deregisterAfter = ConfigKey(
            "deregister_after",
            "Duration after which Consul forgets a service whose check fails, 1 s to 365 d, default 30; Consul itself "
                + "takes no less than a minute."
        )
        public static let sidecar = ConfigKey(
            "sidecar",
            "Whether a Connect sidecar proxy is registered beside the service; default false."
        )
        public static let upstreams = ConfigKey(
            "upstreams",
            "What that proxy offers on local ports, service: port.",
            isScalar: false
        )
        public static let discover = ConfigKey(
            "discover",
            "Services whose healthy instances take the place of the hosts in these settings.",
            isScalar: false
        )
        public static let keyPrefix = ConfigKey(
            "key_prefix",
            "Text before the keys of locks and of settings; default chard/."
        )
        public static let watchSettings = ConfigKey(
            "watch_settings",
            "Whether workers follow the settings below `<key_prefix>settings/` while they run; default true."
        )
        public static let all = [
            url, token, tokenFile, datacenter, timeout, tls, register, service, address, tags, meta, checkInterval,
            checkTimeout, deregisterAfter, sidecar, upstreams, discover, keyPrefix, watchSettings,
        ]
    }

    /// Each names a service, as in `redis`, or `primary.redis` for its instances with that tag.
    public enum Discover {
        public static let broker = ConfigKey("broker", "The service that stands for every URL of `broker`.")
        public static let resultBackend = ConfigKey(
            "result_backend",
            "That for result_backend.url; with sentinel://, that of the sentinels."
        )
        public static let state = ConfigKey("state", "That for state.url, where this is set.")
        public static let inference = ConfigKey(
            "inference",
            "That whose instances are the model servers; they speak as the first of inference.instances."
        )
        public static let shards = ConfigKey("shards", "Those for shards.servers, server: service.", isScalar: false)
        public static let vectors = ConfigKey("vectors", "Those for vectors.stores, store: service.", isScalar: false)
        public static let all = [broker, resultBackend, state, inference, shards, vectors]
    }

    public enum Health {
        public static let address = ConfigKey(
            "address",
            "Address at which /health, /ready, /live and /metrics are answered; default 127.0.0.1."
        )
        public static let port = ConfigKey(
            "port",
            "Port for these, 0 for any that is free, or none (default); with consul.register the default is 0."
        )
        public static let all = [address, port]
    }
}
