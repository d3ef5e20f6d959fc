/// Decides whether a server is down, from calls, probes and the passing of time.
///
/// It is the state machine of ``ServerHealth``, and has no clock. Time passes in ticks, so a pause of this process is
/// not mistaken for silence of the server.
struct ServerState {
    static let tick = Duration.milliseconds(250)
    /// How often a server that is down is probed.
    private static let ticksBetweenProbes = 4

    let rules: ServerRules
    /// Why the server is down, or nil while it works.
    private(set) var problem: String?
    /// Whether only silence shows that the server is down, so that it may just be slow.
    private(set) var isOnlySilent = false
    private(set) var isProbing = false
    /// How long the current outage has lasted.
    private var ticksDown = 0
    /// How long calls or a probe have been waiting without any response.
    private var silentTicks = 0
    /// How long the latest probe has been running.
    private var probeTicks = 0
    /// Additional time for a slow server. After a late probe it is twice the time that the probe took, and it shrinks
    /// with each prompt probe.
    private var extraTicks = 0
    /// Whether a call has failed since the last probe ended.
    private var hasFailedCall = false

    init(_ rules: ServerRules = ServerRules()) { self.rules = rules }

    var timeDown: Duration { Self.tick * ticksDown }

    /// Whether a failed probe marks the server as down.
    var isSuspect: Bool { rules.trustsProbes || hasFailedCall || problem != nil }
    /// Whether the server has been silent for so long that running calls should be cancelled.
    var isSilent: Bool { Self.tick * (silentTicks - extraTicks) >= rules.silenceUntilDown }

    mutating func responded() { silentTicks = 0 }

    /// Records a failed call, and returns whether the caller should start a probe.
    mutating func callFailed() -> Bool {
        hasFailedCall = true
        return beginProbe()
    }

    /// Lets one tick pass, and returns whether the caller should start a probe.
    mutating func advance(hasCalls: Bool) -> Bool {
        if isProbing { probeTicks += 1 }
        if hasCalls || isProbing {
            silentTicks += 1
        } else {
            silentTicks = 0
        }

        guard problem == nil else {
            ticksDown += 1
            return ticksDown.isMultiple(of: Self.ticksBetweenProbes) && beginProbe()
        }

        if isProbing, isSilent {
            problem = "it does not respond"
            isOnlySilent = true
        }
        return Self.tick * silentTicks >= rules.silenceUntilProbe && beginProbe()
    }

    /// Records the result of a probe.
    ///
    /// - Parameter failure: Why the probe has failed, or nil if it has succeeded.
    mutating func probeEnded(failure: String?) {
        if failure == nil {
            extraTicks = max(2 * probeTicks, extraTicks - 1)
            problem = nil
            ticksDown = 0
            silentTicks = 0
        } else if isSuspect {
            problem = failure
        } else {
            silentTicks = 0
        }

        isProbing = false
        hasFailedCall = false
        isOnlySilent = false
    }

    /// Returns false if a probe is already running.
    private mutating func beginProbe() -> Bool {
        guard !isProbing else { return false }
        isProbing = true
        probeTicks = 0
        return true
    }
}
