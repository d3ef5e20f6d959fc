public import CeleryProtocol
public import OrderedCollections

/// What a sender may say about one message; the parameters of Celery's `apply_async`.
public struct SendOptions: Sendable {
    /// The id; a new UUID when nil.
    public var id: String?
    /// The queue; as the task's options and the routes say when nil.
    public var queue: String?
    /// Whose task it is: it goes to the partition of that agent (``PartitionSettings``), after those sent before it,
    /// whatever `queue` and the routes say. It travels in the header that `partitions.agent` names.
    public var agentID: String?
    /// The task's session, which travels in the header `session_id`. If partitions are configured, the task goes to the
    /// session's partition, whatever `queue` and the routes say. An `agentID` takes precedence for that choice.
    public var sessionID: String?
    /// Not before that much time has passed.
    public var countdown: Duration?
    /// Not before this time; wins over `countdown`.
    public var eta: Timestamp?
    /// The task is revoked instead of run when it has waited longer.
    public var expires: Duration?
    /// 0 to 255. On RabbitMQ, higher first, in a queue with `max_priority`. On Redis, lower first.
    public var priority: UInt8 = 0 { didSet { hasPriority = true } }
    public var softTimeLimit: Duration?
    public var hardTimeLimit: Duration?
    public var ignoreResult: Bool?
    /// Custom headers; the task sees them in its message.
    public var headers: CeleryMap = [:]
    /// `.json`, `.msgpack` or `.yaml`.
    public var serializer = ContentType.json { didSet { hasSerializer = true } }
    public var shadow: String?
    /// How long to wait for the broker's confirm; the configured time when nil.
    public var confirmTimeout: Duration?
    package var rootID: String?
    package var parentID: String?
    /// Whether the sender has chosen these. Otherwise a Python task's own apply.
    package var hasPriority = false
    package var hasSerializer = false
    package var appRole = AppRole.builds

    /// What the app of `-A` does for a message of its tasks.
    package enum AppRole: Sendable {
        /// The options already contain the task's own.
        case unused
        /// It builds the message, also if `apply_async` objects to the call. For senders that nobody watches.
        case builds
        /// The same, but its routers cannot choose another queue than Chard's settings do.
        case buildsForKnownQueue
        /// It may also reject the call, as `apply_async` does for wrong arguments or a duplicate.
        case decides
    }

    public init(queue: String? = nil, countdown: Duration? = nil, expires: Duration? = nil, priority: UInt8 = 0) {
        self.queue = queue
        self.countdown = countdown
        self.expires = expires
        self.priority = priority
        hasPriority = priority != 0
    }

    /// For a task of an agent, which keeps its order among the agent's others.
    public init(agent: String) { agentID = agent }

    /// For a task of a session.
    public init(session: String) { sessionID = session }

    /// - Parameter inheritsPriority: Whether it has the parent's unless it has one of its own.
    package func asChild(of message: TaskMessage, inheritsPriority: Bool = false) -> SendOptions {
        var options = self
        if inheritsPriority, priority == 0 { options.priority = message.priority }
        options.rootID = message.rootID ?? message.id
        options.parentID = message.id
        return options
    }
}
