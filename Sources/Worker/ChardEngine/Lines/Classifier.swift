import CeleryProtocol
import ChardIO
import Synchronization

/// Turns the rules of a task and the arguments of a message into its `Needs`.
struct Classifier: Sendable {
    let keys: FlowKeys
    let rates: RateLimits
    let servers: ServerNeeds
    let pool: WorkerPool

    /// Whether a run's task has a rule that may make it wait in a line.
    @inline(__always)
    func applies(to run: TaskRun) -> Bool {
        run.holds?.rules.hasLine == true || rates.limit(of: run.known) != nil || ServerNeeds.mayApply(to: run)
    }

    /// The needs of a run's message, or nil if it needs only a slot of the worker.
    func needs(of run: TaskRun) async throws -> Result<Needs?, CostProblem> {
        let lane = run.delivery.lane
        let rules = run.holds?.rules
        let rate = rates.limit(of: run.known)
        guard let line = try await line(of: run, rate: rate) else { return .success(nil) }

        let fairKey = line.keyed?.fair
        if fairKey != nil { pool.noteFairness(in: lane) }
        let limit = rules?.concurrency?.limit
        let waitsInWindow = self.waitsInWindow(line, of: lane)
        // Other workers may keep a server busy, so only the line's first task is sure to start soon.
        let ofServer = line.serverTurns == nil ? Int.max : 1
        let perSecond = waitsInWindow ? nil : rate.map(Self.maxStartsPerSecond)
        return try await keys.cost(of: run).map { cost in
            Needs(
                line,
                cost: cost,
                limit: limit,
                burst: min(limit ?? .max, perSecond ?? .max, ofServer),
                weight: fairKey.flatMap { rules?.fair?.weight(of: $0) } ?? 1,
                rank: rank(of: run),
                waitsInWindow: waitsInWindow
            )
        }
    }

    /// Whether a line's messages keep their places in the prefetch window, because they are never parked.
    private func waitsInWindow(_ line: FlowLine, of lane: Lane) -> Bool {
        if !pool.mayMove, case .rate(_, isDue: false) = line { return true }
        // Without a store, no other worker would find a server's line.
        if line.serverTurns != nil, !servers.isShared { return true }
        return lane.waitsInWindow(line)
    }

    /// How many tasks a rate limit lets start within one second, counting both of its ends.
    private static func maxStartsPerSecond(under limit: RateLimits.Limit) -> Int {
        let nanosecondsPerStart = max(1, limit.rate.interval)
        return Int(1_000_000_000 / nanosecondsPerStart) + 1
    }

    private func line(of run: TaskRun, rate: RateLimits.Limit?) async throws -> FlowLine? {
        if let service = await servers.service(of: run) {
            let rules = run.holds?.rules ?? FlowRules(TaskOptions(), nil)
            var line = try await keys.keyedLine(of: run, rules, hasRateLimit: rate != nil)
            line.server = service
            return .keyed(line)
        }
        if let rules = run.holds?.rules, rules.isKeyed {
            let line = try await keys.keyedLine(of: run, rules, hasRateLimit: rate != nil)
            let waitsForFairness = line.fair != nil && run.delivery.lane.isShared
            return line.task != nil || waitsForFairness ? .keyed(line) : nil
        }
        if let rule = run.holds?.rules.concurrency { return try await keys.line(of: run, rule) }
        guard let rate else { return nil }
        return rateLine(of: run, under: rate)
    }

    /// The line of a task that has only a rate limit.
    private func rateLine(of run: TaskRun, under rate: RateLimits.Limit) -> FlowLine {
        // Due tasks have a line of their own, which may always be parked. They would otherwise block other due tasks.
        let delivery = run.delivery
        let parks = run.known.rules.parksForRate
        let isFromQueue = delivery.frame.origin == .queue && !delivery.isTurn
        if run.message.eta != nil, parks || !isFromQueue { return .rate(task: rate.task, isDue: true) }

        // Tasks that a pause has parked use that line too, because the prefetch window cannot limit fetched messages.
        let plain = FlowLine.rate(task: rate.task)
        let wasPaused =
            delivery.holdingQueue != nil && run.message.header(ParkedMessage.lineHeader) != .string(plain.text)
        return wasPaused && !parks ? .rate(task: rate.task, isDue: true) : plain
    }

    private func rank(of run: TaskRun) -> Int? {
        PriorityScale(run.delivery.lane.queue, pool.configuration.broker).rank(run.delivery.batch, run.delivery.index)
    }
}

extension FlowRules {
    /// Whether tasks with these rules may have to wait in a line.
    var hasLine: Bool { concurrency != nil || isKeyed }
}
