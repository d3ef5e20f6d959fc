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
    private(set) var isProbing = false
    private var ticksDown = 0
    private var silentTicks = 0
    private var probeTicks = 0
    /// Slow is not dead: a server that was late for a probe gets twice that time. It shrinks with each prompt probe.
    private var extraTicks = 0
    private var hasFailedCall = false
    private var hasRespondedDuringProbe = false

    var timeDown: Duration { Self.tick * ticksDown }

    mutating func responded() { (silentTicks, hasRespondedDuringProbe) = (0, true) }

    /// Returns whether to start a probe.
    mutating func callFailed() -> Bool {
        hasFailedCall = true
        return beginProbe()
    }

    /// Returns whether to start a probe.
    mutating func advance(hasCalls: Bool) -> Bool {
        if isProbing { probeTicks += 1 }
        guard problem == nil else {
            ticksDown += 1
            return ticksDown.isMultiple(of: Self.ticksBetweenProbes) && beginProbe()
        }
        silentTicks = hasCalls || isProbing ? silentTicks + 1 : 0
        if isProbing, silentTicks >= Self.ticksUntilDown + extraTicks { problem = "it does not respond" }
        return silentTicks >= Self.ticksUntilProbe && beginProbe()
    }

    mutating func probeEnded(_ answer: ServerHealth.Answer) {
        defer { (isProbing, hasFailedCall) = (false, false) }
        let isSuspect = hasFailedCall || problem != nil
        switch answer {
        case .ready:
            extraTicks = max(2 * probeTicks, extraTicks - 1)
            (problem, ticksDown, silentTicks) = (nil, 0, 0)
        case .rejects(let reason) where isSuspect: problem = reason
        case .unreachable(let reason) where isSuspect || !hasRespondedDuringProbe: problem = reason
        // Connections that are open may work although a new one does not.
        case .rejects, .unreachable: silentTicks = 0
        }
    }

    private mutating func beginProbe() -> Bool {
        guard !isProbing else { return false }
        (isProbing, probeTicks, hasRespondedDuringProbe) = (true, 0, false)
        return true
    }
}
