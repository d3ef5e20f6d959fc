/// The end of a worker's process, after which it can finish no task.
struct WorkerDeath: Sendable, Hashable {
    /// The period in which the tasks that the process was still running can have started, by its own clock.
    var starts: ClosedRange<Double>
    /// When the process was last heard from, by the monitor's clock.
    var lastHeard: Double
    /// The process whose heartbeat would disprove the death, or nil if the death is certain.
    var pid: Int?
    /// Whether missing heartbeats are the only sign.
    var isSilence = false
}
