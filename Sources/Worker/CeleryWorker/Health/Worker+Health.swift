import ChardIO
import ChardRedis
import ChardServices
import Synchronization

extension Worker: HealthSource {
    public var kind: String { "worker" }
    public var name: String { nodename }
    public var tags: [String] { core.configuration.allConsumedQueues.map(\.name) }

    public func health() async -> ProcessHealth { await core.health() }

    public func metrics() -> [HealthMetric] { core.metrics() }
}

extension WorkerCore {
    /// How long the connection's thread may be silent until only a new start helps. Connecting to brokers that do not
    /// answer, declaring and storing take it some seconds each.
    private static let longestSilence = Duration.seconds(120)

    func health() async -> ProcessHealth {
        let (silence, redis, _) = await concurrently(
            { await self.broker.silence() },
            { await self.resultBackendVerdict() },
            { await self.probeStoreMemory() }
        )
        var checks = [ProcessHealth.Check("broker", brokerVerdict), .init("consuming", consumingVerdict)]
        checks.append(.init("thread", silence.map(Self.verdict(ofSilence:)) ?? .fine))
        checks.append(.init("runners", runnersVerdict))
        checks.append(.init("work", troubles.verdict))
        if let python = pythonVerdict { checks.append(.init("python", python)) }
        if let celeryBeat { checks.append(.init("beat", celeryBeat.verdict)) }
        if let redis { checks.append(.init("result_backend", redis)) }
        var warnings = celery.denials.warnings
        warnings["servers"] = troubles.warning()
        return ProcessHealth(checks: checks, isStopping: shutdown.hasBegun, warnings: warnings)
    }

    private var brokerVerdict: ProcessHealth.Verdict {
        let (isConnected, problem) = broker.connection
        if isConnected || shutdown.hasBegun { return .fine }
        return .failing(problem.map { "not connected: \($0)" } ?? "not connected yet")
    }

    /// To consume nothing may be an operator's wish (`cancel_consumer`), so it is no failure.
    private var consumingVerdict: ProcessHealth.Verdict {
        if let verdict = suspensionVerdict { return verdict }
        guard pool.consumed.isEmpty, partitions == nil, !shutdown.hasBegun else { return .fine }
        return .impaired("not consuming any queue: all consumers were cancelled")
    }

    /// Bodies that were given up may hold their threads; when they hold all there may be, nothing runs any more.
    private var runnersVerdict: ProcessHealth.Verdict {
        let stuck = runs.stuck.all
        let limit = pool.runners.limit
        guard let first = stuck.first, stuck.count >= limit else { return .fine }
        let text =
            "\(stuck.count) stuck tasks occupy all \(limit) threads; the oldest is \(first.task)[\(first.id)]"
        return pool.runners.counts.waiting > 0 ? .hung(text) : .failing(text)
    }

    private static func verdict(ofSilence silence: Duration) -> ProcessHealth.Verdict {
        let text = "the connection thread has not responded for \(Int(silence.secondsValue)) s"
        return silence > longestSilence ? .hung(text) : .failing(text)
    }

    /// nil when there is none. Results wait while it is away, so that the worker goes on for some time.
    private func resultBackendVerdict() async -> ProcessHealth.Verdict? {
        guard celery.results != nil else { return nil }
        return await resultBackendError().map { .impaired("\($0)") } ?? .fine
    }

    /// Why Redis does not answer; nil when it does, or when there is none.
    func resultBackendError() async -> (any Error)? {
        do {
            _ = try await celery.results?.client.send(RedisCommand("PING"), timeout: .seconds(1))
            return nil
        } catch {
            return error
        }
    }
}
