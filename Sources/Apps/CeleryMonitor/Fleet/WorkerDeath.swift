/// The end of a worker's process, after which it can finish no task.
struct WorkerDeath: Sendable, Hashable {
    /// When the tasks that it was still running can have started, by its own clock.
    var starts: ClosedRange<Double>
    /// When it was last heard, by the monitor's clock.
    var lastHeard: Double
    /// The process that would disprove the death by a heartbeat. Nil if it is certain.
    var pid: Int?
    /// Whether missing heartbeats are the only sign.
    var isSilence = false
}
