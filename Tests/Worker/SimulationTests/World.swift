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
    private let configuration: WorkerConfiguration
    private let logger: Logger

    init(seed: Int, logger: Logger) {
        dice = Dice(seed: seed)
        scenario = Scenario(dice)
        configuration = scenario.configuration
        servers = MemoryServers(clock: clock)
        self.logger = logger
    }

    /// A worker's connection, whose requests overtake each other and sometimes fail.
    func link() -> MemoryLink {
        var faults = MemoryLink.Faults()
        faults.latency = { [dice] in if dice.chance(25) { await Task.yield() } }
        faults.redis = { [self] in
            guard clock.elapsed < Double(redisFailsUntil.load(ordering: .relaxed)), dice.chance(30) else { return }
            throw RedisError.protocolError(endpoint: "simulated", reason: "connection lost")
        }
        return MemoryLink(to: servers, faults: faults)
    }

    func celery(_ stores: Stores) -> Celery { Celery(configuration: configuration, logger: logger, stores: stores) }
}
