import ChardEngine
import ChardMemory
import ChardRedis
import ChardTestClock
import Synchronization

/// What the processes of one history share.
final class World: Sendable {
    let dice: Dice
    let scenario: Scenario
    let clock = VirtualClock()
    let servers: MemoryServers
    let ledger = Ledger()
    /// Until then, in milliseconds, requests to Redis and their replies get lost.
    let redisFailsUntil = Atomic(0)
    /// Whether the broker's confirms to workers get lost. Workers need Redis to recognise the copies.
    let losesConfirms: Bool
    let hasLeases: Bool
    /// As on Redis, or as on RabbitMQ.
    var dueOrigin: BrokerDelivery.Origin { hasLeases ? .due : .delayQueue }
    private let configuration: WorkerConfiguration
    let logger: Logger

    init(seed: Int, logger: Logger) {
        dice = Dice(seed: seed)
        scenario = Scenario(dice, extra: Dice(seed: ~seed))
        configuration = scenario.configuration
        let failsRedis = scenario.events.contains { if case .redisErrors = $0.event { true } else { false } }
        losesConfirms = seed % 3 == 1 && !failsRedis
        hasLeases = seed % 4 == 2
        servers = MemoryServers(clock: clock)
        self.logger = logger
        // Some histories have so few holding queues that keys wait in overflow queues.
        if seed % 7 == 5 {
            let maxLines = [(0, 0), (0, 3), (1, 3)][seed / 7 % 3]
            servers.holds { $0.maxLines = maxLines }
        }
    }

    /// A worker's connection, whose requests overtake each other and sometimes fail.
    func link() -> MemoryLink {
        var faults = MemoryLink.Faults()
        faults.latency = { [dice] in if dice.chance(25) { await Task.yield() } }
        faults.redis = { [self] in
            guard clock.elapsed < Double(redisFailsUntil.load(ordering: .relaxed)), dice.chance(30) else { return }
            throw RedisError.protocolError(endpoint: "simulated", reason: "connection lost")
        }
        faults.published = { [self] message in
            ledger.update { $0.published[Ledger.Attempt(message), default: 0] += 1 }
            guard losesConfirms, dice.chance(15) else { return nil }
            return BrokerError(kind: .timedOut, attempt: "publishing", reason: "the confirm was lost")
        }
        faults.hasLeases = hasLeases
        return MemoryLink(to: servers, faults: faults)
    }

    func celery(_ stores: Stores) -> Celery { Celery(configuration: configuration, logger: logger, stores: stores) }
}
