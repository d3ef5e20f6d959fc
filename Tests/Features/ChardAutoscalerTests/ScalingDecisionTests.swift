import Testing

@testable import ChardAutoscaler

/// A service seen every 10 s, and the last decision.
private struct Watched {
    var service: AutoscaleSettings.Service
    var history = ScalingHistory()
    var now = 1000.0
    var decision: ScalingDecision?

    init(_ change: (inout ScalingRules) -> Void = { _ in }) {
        var rules = ScalingRules()
        change(&rules)
        service = AutoscaleSettings.Service(name: "s", queues: ["q"], rules: rules)
    }

    @discardableResult
    mutating func look(_ sample: ServiceSample, after seconds: Double = 10) -> ScalingDecision {
        now += seconds
        history.add(ScalingNeed(service, sample), sample, service.rules, now: now)
        let decision = ScalingDecision(service, sample, history, now: now)
        self.decision = decision
        return decision
    }

    /// Sees the same until that time has passed.
    mutating func look(_ sample: ServiceSample, for seconds: Double) -> ScalingDecision {
        let end = now + seconds
        while now + 10 <= end { look(sample) }
        return decision ?? look(sample)
    }

    /// As the autoscaler does it; the next sample then has the new number.
    mutating func apply(_ sample: ServiceSample, isDryRun: Bool = false) -> ServiceSample {
        guard let decision, decision.isDue else { return sample }
        history.changed(decision, sample, isDryRun: isDryRun, now: now)
        var sample = sample
        if !isDryRun { (sample.replicas, sample.running) = (decision.wanted, decision.wanted) }
        return sample
    }
}

/// Three replicas with eight slots each, half of them busy, and nothing that would have to change.
private func sample(_ replicas: Int = 3, _ change: (inout ServiceSample) -> Void = { _ in }) -> ServiceSample {
    var sample = ServiceSample(replicas: replicas, running: replicas)
    (sample.cpu, sample.memory, sample.queueLength, sample.oldestMessage) = (50, 50, 0, 0)
    (sample.arrivalRate, sample.finishRate, sample.consumers) = (12, 12, replicas)
    (sample.busy, sample.slots) = (Double(4 * replicas), 8)
    (sample.graceTime, sample.taskTime) = (60, 30)
    change(&sample)
    return sample
}

/// Nothing to do.
private func idle(_ replicas: Int, _ change: (inout ServiceSample) -> Void = { _ in }) -> ServiceSample {
    sample(replicas) { sample in
        (sample.cpu, sample.busy, sample.arrivalRate, sample.finishRate) = (1, 0, 0, 0)
        change(&sample)
    }
}

@Suite("When a service grows")
struct GrowingTests {
    typealias Rule = ScalingDecision.Rule

    private static let cases: [(ServiceSample, Int, Rule?)] = [
        (sample(), 3, nil),
        // HPA's formula, around the target.
        (sample { $0.cpu = 80 }, 3, nil),
        (sample { $0.cpu = 90 }, 4, .cpu),
        (sample(10) { $0.cpu = 100 }, 15, .cpu),
        (sample { $0.memory = 80 }, 3, nil),
        (sample { $0.memory = 90 }, 4, .memory),
        (sample { $0.busy = 3000 }, 3, nil),
        (sample { $0.busy = 6000 }, 6, .active),
        (sample { $0.queueLength = 200 }, 3, nil),
        // 9 a second are finished; 12 arrive, and 140 are to go in 60 s: 3 × 14.33 ÷ 9.
        (
            sample {
                ($0.queueLength, $0.arrivalRate, $0.finishRate, $0.busy) = (240, 12, 9, 24)
            }, 5, .queueLength
        ),
        // The replicas there are will do.
        (sample { ($0.queueLength, $0.arrivalRate, $0.finishRate) = (240, 5, 12) }, 3, nil),
        // A thousand of them would have nothing to do: 8 slots for 2424 tasks.
        (
            sample { ($0.queueLength, $0.arrivalRate, $0.finishRate, $0.busy) = (300, 900, 1, 24) }, 41, .queueLength
        ),
        // How fast they are is unknown: twice as many.
        (sample { ($0.queueLength, $0.finishRate, $0.busy) = (900, 0, 24) }, 6, .queueLength),
        // A paused queue needs no replicas.
        (sample { ($0.queueLength, $0.consumers) = (900, 0) }, 3, nil),
        // Messages wait although all slots are busy, or while some are free.
        (sample { ($0.queueLength, $0.oldestMessage, $0.busy) = (5, 0.4, 24) }, 4, .oldestMessage),
        (sample { ($0.queueLength, $0.oldestMessage, $0.busy) = (5, 0.4, 10) }, 3, nil),
        (sample { ($0.queueLength, $0.oldestMessage, $0.busy) = (1, 0.1, 24) }, 3, nil),
        // The largest demand counts.
        (sample { ($0.cpu, $0.memory) = (100, 81) }, 5, .cpu),
        // What is unknown asks for nothing.
        (ServiceSample(replicas: 3, running: 3), 3, nil),
    ]

    @Test(arguments: cases.indices)
    func byEachRule(index: Int) {
        let (sample, wanted, rule) = Self.cases[index]
        var watched = Watched { $0.max = 50 }
        watched.look(sample)
        let decision = watched.look(sample)
        #expect(decision.wanted == wanted && decision.rule == rule, "\(decision)")
        #expect(decision.isDue == (rule != nil))
    }

    @Test func aBurstBetweenTwoLooksIsNone() {
        var watched = Watched()
        for _ in 0..<20 {
            #expect(
                watched.look(
                    sample {
                        $0.queueLength = 900
                        $0.arrivalRate = 100
                    }
                ).rule == nil
            )
            #expect(watched.look(sample()).rule == nil)
        }
    }

    @Test func aRuleThatIsOffAsksForNothing() {
        var watched = Watched { rules in
            (rules.cpu, rules.memory, rules.queueLength, rules.active, rules.oldestMessage) = (nil, nil, nil, nil, nil)
        }
        let busy = sample { sample in
            (sample.cpu, sample.memory, sample.queueLength, sample.busy, sample.oldestMessage) = (
                100, 99, 9999, 9999, 99
            )
            sample.arrivalRate = 999
        }
        watched.look(busy)
        #expect(watched.look(busy).rule == nil)
    }

    @Test func itKeepsItsLimitsAndCooldown() {
        var watched = Watched { ($0.max, $0.cooldownUp) = (5, 60) }
        let busy = sample { ($0.queueLength, $0.arrivalRate, $0.finishRate, $0.busy) = (900, 15, 12, 24) }
        watched.look(busy)
        #expect(watched.look(busy).wanted == 5)
        #expect(watched.decision?.reason.contains("max is 5") == true)
        var next = watched.apply(busy)
        #expect(watched.look(next).rule == nil && next.replicas == 5)
        watched = Watched { $0.max = 50 }
        watched.look(busy)
        watched.look(busy)
        next = watched.apply(busy)
        watched.look(next)
        let early = watched.look(next)
        #expect(early.wanted > next.replicas && early.cooldown == 40 && !early.isDue)
        #expect(watched.look(next, for: 40).isDue)
    }

    @Test func fromNothingAndToNothing() {
        var watched = Watched { $0.min = 0 }
        var none = ServiceSample(replicas: 0, running: 0)
        (none.queueLength, none.arrivalRate, none.finishRate, none.oldestMessage, none.slots) = (0, 0, 0, 0, 8)
        #expect(watched.look(none, for: 900).rule == nil)
        none.queueLength = 3
        watched.look(none)
        #expect(watched.look(none).wanted == 1 && watched.decision?.rule == .queueLength)
        let one = watched.apply(none)
        #expect(one.replicas == 1)
        // A rate limit lets messages wait in the worker.
        #expect(watched.look(idle(1) { $0.held = 2 }, for: 400).wanted == 1 && watched.decision?.rule == nil)
        #expect(watched.look(idle(1), for: 400).wanted == 0)
    }

    @Test func memoryThatMoreReplicasDoNotLower() {
        var watched = Watched { $0.max = 50 }
        var full = idle(3) { $0.memory = 90 }
        watched.look(full)
        watched.look(full)
        full = watched.apply(full)
        #expect(full.replicas == 4)
        #expect(watched.look(full, for: 1000).rule == nil)
        #expect(watched.decision?.reason.contains("did not lower it") == true)
    }

    @Test("Looks at short intervals see the same figures in part: the least of ten seconds counts")
    func shortIntervals() {
        var watched = Watched()
        // A burst: at first the rates are an average with the time before it.
        for (second, finished) in zip(stride(from: 2.0, through: 12, by: 2), [1.0, 3, 5, 7, 9, 9]) {
            let burst = sample { ($0.queueLength, $0.arrivalRate, $0.finishRate, $0.busy) = (240, 12, finished, 24) }
            let decision = watched.look(burst, after: 2)
            #expect(decision.rule == (second < 12 ? nil : .queueLength))
        }
        #expect(watched.decision?.wanted == 5)
    }
}

@Suite("When a service shrinks")
struct ShrinkingTests {
    @Test func afterTheCooldownToWhatWasNeeded() {
        var watched = Watched()
        #expect(watched.look(idle(8), for: 290).wanted == 1)
        #expect(watched.decision?.isDue == false)
        #expect(watched.look(idle(8), for: 30).isDue)
        #expect(watched.apply(idle(8)).replicas == 1)
    }

    @Test func notBelowWhatIsInFlight() {
        var watched = Watched()
        // 20 tasks in slots that shall be busy to 80 %.
        let some = idle(8) { $0.busy = 20 }
        #expect(watched.look(some, for: 400).wanted == 4)
        // The most of all looks counts.
        watched.look(idle(8) { $0.busy = 40 })
        #expect(watched.look(idle(8), for: 100).wanted == 7)
    }

    private static let obstacles: [(String, ServiceSample)] = [
        ("messages are queued", idle(8) { $0.queueLength = 50 }),
        ("CPU", idle(8) { $0.cpu = 30 }),
        ("messages wait for", idle(8) { $0.oldestMessage = 0.2 }),
        ("some metrics are missing", idle(8) { $0.cpu = nil }),
        ("some metrics are missing", idle(8) { $0.memory = nil }),
        ("some metrics are missing", idle(8) { $0.queueLength = nil }),
        ("some metrics are missing", idle(8) { $0.oldestMessage = nil }),
        ("some metrics are missing", idle(8) { $0.arrivalRate = nil }),
        ("some metrics are missing", idle(8) { $0.busy = nil }),
        ("update is updating", idle(8) { $0.update = "updating" }),
        ("stop_grace_period", idle(8) { ($0.busy, $0.graceTime) = (1, 10) }),
        ("unlimited time", idle(8) { ($0.busy, $0.taskTime) = (1, nil) }),
    ]

    @Test(arguments: obstacles.indices)
    func neverWhile(index: Int) {
        let (reason, sample) = Self.obstacles[index]
        var watched = Watched()
        #expect(watched.look(idle(8), for: 200).rule == .idle)
        let decision = watched.look(sample, for: 1000)
        #expect(decision.rule == nil && decision.wanted == 8 && decision.reason.contains(reason), "\(decision)")
    }

    @Test func inputThatFlapsChangesNothing() {
        var watched = Watched { $0.max = 50 }
        var replicas = 3
        for round in 0..<200 {
            let now = round % 3 == 0 ? sample { ($0.queueLength, $0.cpu) = (400, 95) } : idle(3)
            if watched.look(now).isDue { replicas = watched.apply(now).replicas }
        }
        #expect(replicas == 3)
    }

    @Test func oneMissingFigureDoesNotBeginTheWaitAnew() {
        var watched = Watched()
        _ = watched.look(idle(8), for: 150)
        watched.look(idle(8) { $0.cpu = nil })
        #expect(watched.look(idle(8), for: 160).isDue)
    }

    @Test func tasksMayBeInterruptedWhereThatIsAllowed() {
        var watched = Watched { $0.interruptsTasks = true }
        #expect(watched.look(idle(8) { ($0.busy, $0.taskTime) = (1, nil) }, for: 400).isDue)
    }
}

@Suite("What others do to a service")
struct ForeignChangeTests {
    private let busy = sample { ($0.queueLength, $0.arrivalRate, $0.finishRate, $0.busy) = (900, 15, 12, 24) }

    @Test func aChangeByHandHoldsForACooldown() {
        var watched = Watched { $0.max = 50 }
        watched.look(idle(3))
        #expect(watched.look(idle(9), for: 290).isDue == false)
        #expect(watched.decision?.reason.contains("externally scaled from 3 to 9") == true)
        #expect(watched.look(idle(9), for: 30).isDue)
    }

    @Test func zeroByHandIsOff() {
        var watched = Watched()
        watched.look(busy)
        var off = busy
        (off.replicas, off.running) = (0, 0)
        #expect(watched.look(off, for: 5000).rule == nil)
        #expect(watched.decision?.reason.contains("manually scaled to 0") == true)
    }

    @Test func outsideTheLimits() {
        var watched = Watched { ($0.min, $0.max) = (3, 5) }
        #expect(watched.look(sample(1)).wanted == 3 && watched.decision?.isDue == true)
        watched = Watched { ($0.min, $0.max) = (3, 5) }
        #expect(watched.look(sample(9), for: 320).wanted == 5 && watched.decision?.isDue == true)
    }

    @Test(arguments: ["updating", "paused", "rollback_started"])
    func anUpdate(state: String) {
        var watched = Watched()
        var sample = busy
        sample.update = state
        watched.look(sample)
        #expect(watched.look(sample).rule == nil && watched.decision?.reason.contains(state) == true)
    }

    @Test func noPlaceForMore() {
        var watched = Watched { $0.max = 50 }
        var full = busy
        (full.replicas, full.placeProblem) = (4, "no suitable node (insufficient resources on 1 node)")
        watched.look(full)
        let decision = watched.look(full)
        #expect(decision.rule == nil && decision.reason.contains("cannot place all 4 replicas: no suitable node"))
    }

    @Test func aDryRunKeepsTheCooldownsToo() {
        var watched = Watched { $0.max = 50 }
        watched.look(busy)
        #expect(watched.look(busy).isDue)
        #expect(watched.apply(busy, isDryRun: true).replicas == 3)
        #expect(watched.look(busy).isDue == false)
        #expect(watched.look(busy, for: 50).isDue)
        #expect(watched.decision?.reason.contains("externally") == false)
    }

    @Test func theCooldownOfALeaderBefore() {
        var watched = Watched { $0.max = 50 }
        watched.history = ScalingHistory(after: .init(time: 990, from: 3, to: 3, isForeign: false))
        watched.look(busy)
        #expect(watched.look(busy).cooldown == 30)
    }
}
