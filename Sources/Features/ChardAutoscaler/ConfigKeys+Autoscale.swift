import CeleryWorker

extension ConfigKeys {
    enum Autoscale {
        static let platform = ConfigKey("platform", "The orchestrator: swarm or kubernetes. Default: swarm.")
        static let docker = ConfigKey(
            "docker",
            "The Docker API of a Swarm manager: unix:///path, tcp://host:2375 or https://host:2376. Default: "
                + "unix:///var/run/docker.sock."
        )
        static let tls = ConfigKey(
            "tls",
            "TLS settings for the Docker API. If they are set, tcp:// URLs use TLS.",
            isScalar: false
        )
        static let stack = ConfigKey(
            "stack",
            "The stack name. With `stack: chard`, you can write worker for the service chard_worker. Default: none."
        )
        static let interval = ConfigKey("interval", "Time between scaling decisions, 500ms to 10m. Default: 10s.")
        static let lock = ConfigKey(
            "lock",
            "The store for leader election among autoscalers: redis (the result backend), consul or kubernetes (a "
                + "Lease). Default: redis."
        )
        static let lease = ConfigKey(
            "lease",
            "The name of the Lease for `lock: kubernetes`. Default: derived from the key prefixes, normally "
                + "chard-autoscaler."
        )
        static let lockTTL = ConfigKey(
            "lock_ttl",
            "Time after which another autoscaler takes over from a failed leader, 1s to 10m. With `lock: consul`, "
                + "the minimum is 10s. Default: 15s."
        )
        static let keyPrefix = ConfigKey(
            "key_prefix",
            "Prefix for the autoscaler's Redis keys. Default: `{chard:autoscaler}:`, whose hash tag keeps them on "
                + "one Redis Cluster node."
        )
        static let dryRun = ConfigKey(
            "dry_run",
            "Whether to report scaling decisions without applying them. Default: false."
        )
        static let defaults = ConfigKey("defaults", "Default rules that every service inherits.", isScalar: false)
        static let services = ConfigKey("services", "The Swarm services or Kubernetes Deployments by name.", isScalar: false)
        static let all = [platform, docker, tls, stack, interval, lock, lease, lockTTL, keyPrefix, dryRun, defaults, services]
    }

    enum AutoscaleService {
        static let queues = ConfigKey("queues", "The queues that the service's workers consume.")
        static let min = ConfigKey(
            "min",
            "Minimum number of replicas, 0 to 10000. With 0, an idle service scales to zero. Default: 1."
        )
        static let max = ConfigKey("max", "Maximum number of replicas, 1 to 10000. Default: 10.")
        static let cpu = ConfigKey(
            "cpu",
            "Thresholds for the replicas' CPU use in percent, or none. Default: {target: 70, up: 80, down: 30}.",
            isScalar: false
        )
        static let memory = ConfigKey(
            "memory",
            "Memory use in percent above which the service scales up, or none. Default: 80."
        )
        static let queueLength = ConfigKey(
            "queue_length",
            "Thresholds for the number of queued messages, or none. Default: {target: 100, up: 200, down: 50}.",
            isScalar: false
        )
        static let oldestMessage = ConfigKey(
            "oldest_message",
            "Age of the oldest queued message above which the service scales up, 1ms to 30d, or none. Default: 100ms."
        )
        static let active = ConfigKey(
            "active",
            "Number of running tasks per worker above which the service scales up, or none. Default: 1000."
        )
        static let cooldown = ConfigKey("cooldown", "Minimum time between scaling changes.", isScalar: false)
        static let drain = ConfigKey("drain", "Target time for clearing a backlog, 1s to 1d. Default: 60s.")
        static let interrupt = ConfigKey(
            "interrupt",
            "Whether the service can scale down even if running tasks could be interrupted and run again. Default: "
                + "false."
        )
        static let rules = [
            min, max, cpu, memory, queueLength, oldestMessage, active, cooldown, drain, interrupt,
        ]
        static let all = [queues] + rules
    }

    enum ScalingBand {
        static let target = ConfigKey(
            "target",
            "The value that the autoscaler aims for when it chooses the number of replicas."
        )
        static let up = ConfigKey("up", "The service scales up above this value.")
        static let down = ConfigKey("down", "The service scales down only below this value.")
        static let all = [target, up, down]
    }

    enum Cooldown {
        static let up = ConfigKey("up", "Minimum time after a change before scaling up, 0 to 1d. Default: 60s.")
        static let down = ConfigKey("down", "Minimum time after a change before scaling down, 0 to 1d. Default: 300s.")
        static let all = [up, down]
    }
}
