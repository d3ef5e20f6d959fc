/// What is remembered of a service between looks. Times are seconds on a clock that never goes back.
struct ScalingHistory: Sendable {
    struct Look: Sendable {
        var time: Double
        var need: ScalingNeed
    }

    /// A change of the number of replicas.
    struct Change: Sendable, Hashable {
        var time: Double
        var from: Int
        var to: Int
        /// By somebody else: a person, or a deployment of the stack.
        var isForeign: Bool
    }

    /// Seconds that the broker's rates are an average of (``RabbitMQManagement``), less what a look may come early.
    static let figureTime = 9.5

    /// Since the last change, and no older than the cooldown before there may be fewer replicas.
    private(set) var looks: [Look] = []
    /// When looking began, or began anew after a change.
    private(set) var since: Double?
    private(set) var lastChange: Change?
    private var replicas: Int?
    /// The memory in use when more replicas were to lower it.
    private var memoryBefore: Double?

    init() {}

    /// - Parameter change: One from before anybody looked here.
    init(after change: Change?) { lastChange = change }

    /// Notes a look before it is decided upon.
    mutating func add(_ need: ScalingNeed, _ sample: ServiceSample, _ rules: ScalingRules, now: Double) {
        if let replicas, replicas != sample.replicas {
            change(from: replicas, to: sample.replicas, isForeign: true, now: now)
        }
        replicas = sample.replicas
        if since == nil { since = now }
        looks.append(Look(time: now, need: without(memory: sample, need, rules)))
        looks.removeAll { $0.time < now - max(rules.cooldownDown, 60) }
    }

    /// Notes that this autoscaler has changed the number.
    ///
    /// - Parameter isDryRun: It would have, and the number is as it was.
    mutating func changed(_ decision: ScalingDecision, _ sample: ServiceSample, isDryRun: Bool, now: Double) {
        change(from: sample.replicas, to: decision.wanted, isForeign: false, now: now)
        replicas = isDryRun ? sample.replicas : decision.wanted
        if decision.rule == .memory { memoryBefore = sample.memory }
    }

    /// Notes that some of the surplus replicas were removed. The others follow without another cooldown.
    mutating func partlyShrunk(to replicas: Int) { self.replicas = replicas }

    private mutating func change(from: Int, to: Int, isForeign: Bool, now: Double) {
        lastChange = Change(time: now, from: from, to: to, isForeign: isForeign)
        looks = []
        since = nil
    }

    /// Memory that a process holds anyhow does not shrink with more of them: one attempt must have helped before the next.
    private mutating func without(
        memory sample: ServiceSample,
        _ need: ScalingNeed,
        _ rules: ScalingRules
    ) -> ScalingNeed {
        guard let limit = rules.memory, let memory = sample.memory, memory > limit else {
            memoryBefore = sample.memory == nil ? memoryBefore : nil
            return need
        }
        guard let before = memoryBefore, memory > before - 1, need.demand?.rule == .memory else { return need }
        var need = need
        need.demand = nil
        need.fewest = .all(
            "\(ScalingNeed.text(memory)) % of the replicas' memory is in use, and more replicas did not lower it"
        )
        return need
    }
}
