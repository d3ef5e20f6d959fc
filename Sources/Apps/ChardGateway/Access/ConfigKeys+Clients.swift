import CeleryWorker
import ChardWeb

extension ConfigKeys {
    /// The keys of `gateway` that control access.
    enum GatewayAccess {
        static let clients = ConfigKey("clients", "The clients by name, with permissions and limits.", isScalar: false)
        static let jwt = ConfigKey("jwt", "Authentication with JSON Web Tokens (JWT).", isScalar: false)
        static let tenantTasks = ConfigKey(
            "tenant_tasks",
            "Names and patterns of your tasks whose `tenant_id` the gateway fills in, and that it denies to clients "
                + "without a tenant. The built-in tenant tasks are always included."
        )
        static let proxies = ConfigKey(
            "proxies",
            "Trusted proxies, whose X-Forwarded-For header gives the address in the audit log: addresses, networks "
                + "(10.0.1.0/24) or host names. Default: none."
        )
        static let all = [clients, jwt, tenantTasks, proxies]
    }

    /// The keys of `gateway.jwt`.
    enum GatewayJWT {
        static let subjectClaim = ConfigKey(
            "subject_claim",
            "The claim that is compared with each client's `subjects`. Write a.b for a nested claim. Default: sub."
        )
        static let maxLifetime = ConfigKey(
            "max_lifetime",
            "A token that expires further in the future than this is rejected. Default: 1h."
        )
        static let all = JWTTrustKeys.all + [subjectClaim, maxLifetime]
    }

    /// The keys of each client in `gateway.clients`.
    enum Clients {
        static let token = ConfigKey(
            "token",
            "A static API key (at least 20 characters), or `sha256:` followed by its hexadecimal digest, or a list of "
                + "them. Default: none; use `chard gateway keys` or JWTs."
        )
        static let subjects = ConfigKey("subjects", "The JWT subjects that act as this client. Default: none.")
        static let tasks = ConfigKey("tasks", "Names and patterns of the tasks that it can send. Default: none.")
        static let processes = ConfigKey(
            "processes",
            "Names and patterns of the durable processes that it can start. Default: none."
        )
        static let sessions = ConfigKey(
            "sessions",
            "Patterns of the session IDs that it can use, such as `shop:*`. With one `tenant`, they also apply to "
                + "agent IDs, and must not overlap those of another tenant. Default: none."
        )
        static let tenant = ConfigKey(
            "tenant",
            "The tenant that it acts for, or `*` for any tenant. A client of one tenant cannot send positional "
                + "arguments. Default: none."
        )
        static let queues = ConfigKey("queues", "Names and patterns of the queues that it can choose. Default: none.")
        static let headers = ConfigKey("headers", "The custom message headers that it can set. Default: none.")
        static let rate = ConfigKey(
            "rate",
            "Maximum request rate across all replicas, such as 100/s, 600/m or 1000/h. Each task of a batch counts as "
                + "one request. Default: no limit."
        )
        static let burst = ConfigKey(
            "burst",
            "Requests that it can send at once after a quiet time. Default: the number in `rate`."
        )
        static let quota = ConfigKey(
            "quota",
            "Maximum tasks and durable processes per day (UTC), such as 100000/d. Default: no limit."
        )
        static let maxInFlight = ConfigKey(
            "max_in_flight",
            "Maximum tasks that are accepted and have not ended, up to 100,000. Default: no limit."
        )
        static let inFlightTimeout = ConfigKey(
            "in_flight_timeout",
            "Time after which a due task without a result no longer counts as in flight. Default: 1h."
        )
        static let maxBody = ConfigKey("max_body", "Maximum size of a request body. Default: 1MiB.")
        static let maxDepth = ConfigKey("max_depth", "Maximum nesting depth of a request body. Default: 32.")
        static let all = [
            token, subjects, tasks, processes, sessions, tenant, queues, headers, rate, burst, quota, maxInFlight,
            inFlightTimeout, maxBody, maxDepth, ProcessAccess.project, ProcessAccess.approve, WebhookPolicy.key,
        ]
    }
}
