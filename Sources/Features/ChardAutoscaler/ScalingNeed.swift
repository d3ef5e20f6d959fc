import Foundation

/// What the rules make of one look.
struct ScalingNeed: Sendable, Hashable {
    /// More replicas, and the rule that asks for them.
    struct Demand: Sendable, Hashable {
        var rule: ScalingDecision.Rule
        var replicas: Int
        var reason: String
    }

    var demand: Demand?
    var fewest: Fewest

    /// The fewest replicas that would do.
    enum Fewest: Sendable, Hashable {
        case replicas(Int)
        /// There may not be fewer than there are, and why.
        case all(String)
        /// Figures are missing, and which.
        case unknown(String)
    }

    /// How much of its slots a replica is to use.
    static let headroom = 0.8

    init(_ service: AutoscaleSettings.Service, _ sample: ServiceSample) {
        let rules = service.rules
        // Each new replica would take its share of the tasks that wait for a server, and be as loaded as the others.
        let countsLoad = sample.serverWait?.hasOtherWork ?? true
        let load = countsLoad ? [Self.cpu(rules, sample), Self.memory(rules, sample), Self.active(rules, sample)] : []
        let waiting = [
            Self.backlog(service, sample), Self.latency(service, sample), Self.parked(sample), Self.lost(sample),
        ]
        let demands = (load + waiting).compactMap { $0 }.filter { $0.replicas > sample.replicas }
        demand = demands.max { $0.replicas < $1.replicas }
        fewest = Self.fewest(rules, sample)
    }

    // MARK: More

    private static func cpu(_ rules: ScalingRules, _ sample: ServiceSample) -> Demand? {
        guard let band = rules.cpu, let cpu = sample.cpu, cpu > band.up else { return nil }
        return Demand(
            rule: .cpu,
            replicas: ceiling(Double(sample.running) * cpu / band.target),
            reason: "the replicas use \(text(cpu)) % of their CPU, more than \(text(band.up)) %"
        )
    }

    private static func memory(_ rules: ScalingRules, _ sample: ServiceSample) -> Demand? {
        guard let limit = rules.memory, let memory = sample.memory, memory > limit else { return nil }
        return Demand(
            rule: .memory,
            replicas: ceiling(Double(sample.running) * memory / limit),
            reason: "\(text(memory)) % of the replicas' memory is in use, more than \(text(limit)) %"
        )
    }

    private static func active(_ rules: ScalingRules, _ sample: ServiceSample) -> Demand? {
        guard let limit = rules.active, let active = sample.active, active > limit else { return nil }
        return Demand(
            rule: .active,
            replicas: ceiling(Double(sample.running) * active / limit),
            reason: "\(text(active)) tasks are running per worker, more than \(text(limit))"
        )
    }

    private static func backlog(_ service: AutoscaleSettings.Service, _ sample: ServiceSample) -> Demand? {
        guard let length = sample.queueLength else { return nil }
        let isOff = sample.replicas == 0 && length > 0
        guard isOff || length > service.rules.queueLength?.up ?? .infinity else { return nil }
        let limit = isOff ? "and there are no replicas" : "more than \(text(service.rules.queueLength?.up ?? 0))"
        let target = service.rules.queueLength?.target ?? 0
        let (replicas, why) = replicas(service.rules, sample, waiting: length, surplus: max(0, length - target))
        return Demand(
            rule: .queueLength,
            replicas: replicas,
            reason: "\(queues(service)) \(text(length)) messages, \(limit); \(why)"
        )
    }

    private static func parked(_ sample: ServiceSample) -> Demand? {
        guard let parked = sample.parked, parked > 0 else { return nil }
        return Demand(rule: .queueLength, replicas: 1, reason: "\(text(parked)) parked tasks need a worker to release them")
    }

    private static func lost(_ sample: ServiceSample) -> Demand? {
        guard sample.lost > 0 else { return nil }
        let reason = "\(text(sample.lost)) lost tasks need a worker to report them"
        return Demand(rule: .queueLength, replicas: 1, reason: reason)
    }

    /// A message that waits while slots are free is on its way, and more of them would not help.
    private static func latency(_ service: AutoscaleSettings.Service, _ sample: ServiceSample) -> Demand? {
        guard let limit = service.rules.oldestMessage, let age = sample.oldestMessage, age > limit,
            let length = sample.queueLength, let busy = sample.busy, let slots = sample.slots,
            busy >= headroom * slots * Double(sample.running)
        else { return nil }
        let (replicas, why) = replicas(service.rules, sample, waiting: length, surplus: length)
        return Demand(
            rule: .oldestMessage,
            replicas: replicas,
            reason: "messages wait for \(text(age)) s, more than \(text(limit)) s; \(why)"
        )
    }

    /// As many as work off what waits within the drain time, beside what arrives.
    ///
    /// While messages wait, the replicas do as much as they can, so what they finish is what they are able to. Where nothing
    /// has been finished yet, that is unknown: twice as many then. Never more than there are tasks for.
    ///
    /// - Parameter surplus: What is to be gone of what waits.
    private static func replicas(
        _ rules: ScalingRules,
        _ sample: ServiceSample,
        waiting: Double,
        surplus: Double
    ) -> (Int, why: String) {
        if sample.isNotServed { return (0, "") }
        let slots = max(1, sample.slots ?? 1)
        let most = (waiting + (sample.busy ?? 0)) / slots
        guard let finished = sample.finishRate, finished > 0, sample.running > 0 else {
            let twice = Double(max(1, 2 * sample.running))
            return (ceiling(min(most, twice)), "the throughput per replica is not known yet")
        }
        let arriving = sample.arrivalRate ?? 0
        let wanted = Double(sample.running) * (arriving + surplus / rules.drainTime) / finished
        let what = "\(Self.replicas(sample.running)) \(sample.running == 1 ? "completes" : "complete")"
        return (ceiling(min(most, wanted)), "\(text(arriving)) arrive per second, \(what) \(text(finished))")
    }

    // MARK: Fewer

    private static func fewest(_ rules: ScalingRules, _ sample: ServiceSample) -> Fewest {
        guard sample.running > 0 || sample.replicas > 0 else { return .replicas(0) }
        var missing = sample.missing
        if rules.cpu != nil, sample.cpu == nil { missing.append("no CPU usage data") }
        if rules.memory != nil, sample.memory == nil { missing.append("no memory usage data") }
        if rules.oldestMessage != nil, sample.oldestMessage == nil { missing.append("no message wait time data") }
        guard missing.isEmpty, let length = sample.queueLength, let arriving = sample.arrivalRate,
            let busy = sample.busy, let slots = sample.slots, slots > 0
        else {
            return .unknown("some metrics are missing: \(missing.joined(separator: "; "))")
        }
        if sample.isNotServed {
            return .all(
                "\(text(length)) messages are queued, but the replicas are not consuming them: they are "
                    + "starting, or the queue is paused"
            )
        }
        if let band = rules.queueLength, length >= band.down {
            return .all("\(text(length)) messages are queued, not below \(text(band.down))")
        }
        if let band = rules.cpu, let cpu = sample.cpu, cpu >= band.down {
            return .all("the replicas use \(text(cpu)) % of their CPU, not below \(text(band.down)) %")
        }
        if let limit = rules.memory, let memory = sample.memory, memory > limit {
            return .all("\(text(memory)) % of the replicas' memory is in use")
        }
        if let limit = rules.oldestMessage, let age = sample.oldestMessage, age > limit {
            return .all("messages wait for \(text(age)) s")
        }
        // Idle processes need some time of processors, too.
        // Messages that are held, such as those put off by a rate limit, would go back and call for a replica again.
        let outsideQueues = sample.lost + (sample.held ?? 0) + (sample.parked ?? 0)
        guard length + arriving + busy + outsideQueues > 0 || sample.serverWait != nil else {
            return .replicas(0)
        }
        let working = busy - (sample.serverWait?.running ?? 0)
        let needs: [Double] = [
            1,
            working / slots / headroom,
            rules.cpu.map { Double(sample.running) * (sample.cpu ?? 0) / $0.target } ?? 0,
            rules.active.map { working / $0 } ?? 0,
        ]
        return .replicas(ceiling(needs.max() ?? 1))
    }

    // MARK: Words

    private static func queues(_ service: AutoscaleSettings.Service) -> String {
        service.queues.count == 1
            ? "queue \(service.queues[0]) holds" : "queues \(service.queues.joined(separator: ", ")) hold"
    }

    /// `1 replica`, `3 replicas`.
    static func replicas(_ count: Int) -> String { "\(count) replica\(count == 1 ? "" : "s")" }

    /// A little less than a whole number is that number: 3.0000000001 replicas are 3.
    private static func ceiling(_ number: Double) -> Int { Int(min(1e6, (number - 1e-6).rounded(.up))) }

    /// Up to two digits behind the point, as many as matter.
    static func text(_ number: Double) -> String {
        let digits = abs(number) >= 100 ? 1.0 : abs(number) >= 10 ? 10.0 : 100.0
        let rounded = (number * digits).rounded() / digits
        return rounded == rounded.rounded() ? "\(Int(rounded))" : "\(rounded)"
    }
}
