/// What one look at a service has shown. A figure that is nil could not be learnt.
struct ServiceSample: Sendable, Hashable {
    /// What it means for a service that some of its queues wait for servers.
    struct ServerWait: Sendable, Hashable {
        var servers: [String]
        /// The running tasks of those queues that call or wait for a server.
        var running: Double
        /// Whether tasks of the service's other queues are running.
        var hasOtherWork: Bool
    }

    /// How many replicas there shall be.
    var replicas: Int
    /// How many of them run.
    var running: Int
    /// `updating`, `paused`, …, while the swarm replaces replicas.
    var update: String?
    /// Why the swarm has no place for a replica.
    var placeProblem: String?
    /// Seconds that a task gets when its replica is told to end.
    var graceTime = 10.0
    /// Whether the autoscaler can drain replicas, and so remove only idle ones.
    var canDrain = false
    /// Seconds that a task may take; nil: for ever.
    var taskTime: Double?

    /// Percent of the processors that the replicas may use.
    var cpu: Double?
    /// Percent in use.
    var memory: Double?
    /// Messages that wait in the broker. Those that workers have fetched are of no use to another replica.
    var queueLength: Double?
    /// Seconds that the oldest of them has waited.
    var oldestMessage: Double?
    /// Messages a second.
    var arrivalRate: Double?
    /// Tasks a second.
    var finishRate: Double?
    /// Workers that the broker gives messages to.
    var consumers: Int?
    /// Messages that workers have fetched and not answered yet: of tasks that run, that wait, or that are put off.
    var held: Double?
    /// Tasks of queues that are paused as a whole. They need no replica.
    var paused: Double?
    /// Tasks in holding queues, and in queues that wait for a server. More replicas do not help them, but they need one.
    var parked: Double?
    /// Tasks that have died with their worker. They need one replica, which reports them.
    var lost = 0.0
    var serverWait: ServerWait?
    /// Tasks that run, in all workers.
    var busy: Double?
    /// Tasks that one replica can run at once.
    var slots: Double?
    /// Why figures are missing.
    var missing: [String] = []

    /// Tasks that run in one worker, on average.
    var active: Double? { busy.map { $0 / Double(max(1, running)) } }
    /// Messages wait and replicas run, but these take none.
    var isNotServed: Bool { running > 0 && consumers == 0 && (queueLength ?? 0) > 0 }
}
