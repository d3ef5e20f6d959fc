/// When a service gets more or fewer replicas. What is nil is not looked at.
struct ScalingRules: Sendable, Hashable {
    /// A figure that is to stay around its target: more replicas above `up`, fewer only below `down`.
    struct Band: Sendable, Hashable {
        var target: Double
        var up: Double
        var down: Double
    }

    /// 0: it may be shut down altogether while there is nothing to do.
    var min = 1
    var max = 10
    /// Of the processors that the replicas may use, in percent.
    var cpu: Band? = Band(target: 70, up: 80, down: 30)
    /// Percent in use.
    var memory: Double? = 80
    /// Messages that wait in the broker.
    var queueLength: Band? = Band(target: 100, up: 200, down: 50)
    /// Seconds that a message waits in the broker.
    var oldestMessage: Double? = 0.1
    /// Tasks that run in one worker.
    var active: Double? = 1000
    /// Seconds after a change until there may be more replicas.
    var cooldownUp = 60.0
    /// Seconds for which fewer must have been enough until there are fewer.
    var cooldownDown = 300.0
    /// Seconds in which a backlog is to be worked off.
    var drainTime = 60.0
    /// Whether there may be fewer replicas although running tasks could be cut short, and then run again elsewhere.
    var interruptsTasks = false
}
