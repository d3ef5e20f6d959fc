/// Decides whether a server is down, from calls, probes and the passing of time.
///
/// Time passes in ticks, so a pause of this process is not taken for silence of the server.
struct ServerState {
    static let tick = Duration.milliseconds(250)
    /// Ticks without any response before a probe is sent, and before the server counts as down.
    private static let ticksUntilProbe = 2
    private static let ticksUntilDown = 8
    private static let ticksBetweenProbes = 4

    /// Why the server is down; nil while it is not.
    private(set) var problem: String?
    /// Whether only silence shows that it is down, so that it may just be slow.
    private(set) var isOnlySilent = false
    private(set) var isProbing = false
    private var ticksDown = 0
    private var silentTicks = 0
    private var probeTicks = 0
    /// Slow is not dead: a server that was late for a probe gets twice that time. It shrinks with each prompt probe.
    private var extraTicks = 0
    private var hasFailedCall = false

    var timeDown: Duration { Self.tick * ticksDown }

    /// Whether a failed probe counts. Otherwise open connections may work although a new one does not.
    var isSuspect: Bool { hasFailedCall || problem != nil }
    /// Whether running calls should be cancelled.
    var isSilent: Bool { silentTicks >= Self.ticksUntilDown + extraTicks }

    mutating func responded() { silentTicks = 0 }

    /// Returns whether to start a probe.
    mutating func callFailed() -> Bool {
        hasFailedCall = true
        return beginProbe()
    }

    /// Returns whether to start a probe.
    mutating func advance(hasCalls: Bool) -> Bool {
        if isProbing { probeTicks += 1 }
        silentTicks = hasCalls || isProbing ? silentTicks + 1 : 0
        guard problem == nil else {
            ticksDown += 1
            return ticksDown.isMultiple(of: Self.ticksBetweenProbes) && beginProbe()
        }
        if isProbing, isSilent { (problem, isOnlySilent) = ("it does not respond", true) }
        return silentTicks >= Self.ticksUntilProbe && beginProbe()
    }

    /// - Parameter failure: Nil if the probe has succeeded.
    mutating func probeEnded(failure: String?) {
        defer { (isProbing, hasFailedCall, isOnlySilent) = (false, false, false) }
        guard let failure else {
            extraTicks = max(2 * probeTicks, extraTicks - 1)
            problem = nil
            ticksDown = 0
            silentTicks = 0
            return
        }
        if isSuspect { problem = failure } else { silentTicks = 0 }
    }

    private mutating func beginProbe() -> Bool {
        guard !isProbing else { return false }
        isProbing = true
        probeTicks = 0
        return true
    }
}
