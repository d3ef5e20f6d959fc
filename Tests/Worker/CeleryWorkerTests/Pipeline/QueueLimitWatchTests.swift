import ChardHTTP
import ChardRabbitMQManagement
import Testing

@testable import CeleryWorker
@testable import ChardClient
@testable import ChardEngine
@testable import ChardSettings

struct QueueLimitWatchTests {
    private typealias Queue = RabbitMQManagement.Queue
    private struct Outage: Error {}

    private static func core(_ queue: QueueSettings = QueueSettings(name: "q")) throws -> WorkerCore {
        var configuration = WorkerConfiguration()
        configuration.consumedQueues = [queue]
        return try TestRun.core(configuration)
    }

    /// - Parameter queues: Nil while the management API is unavailable.
    private static func look(_ core: WorkerCore, at queues: [Queue]?) async {
        var watch = QueueLimitWatch(core)
        watch.lookup = { name in
            guard let queues else { throw Outage() }
            return queues.first { $0.name == name }
        }
        await watch.look()
    }

    @Test(arguments: [
        RabbitMQManagement.Queue(name: "q", effectivePolicy: ["message-ttl": .integer(3000)]),
        RabbitMQManagement.Queue(name: "q", effectivePolicy: ["max-length": .integer(5)]),
        RabbitMQManagement.Queue(name: "q", arguments: ["x-single-active-consumer": .bool(true)]),
    ])
    func parkingFollowsTheBroker(restricted: RabbitMQManagement.Queue) async throws {
        let core = try Self.core()
        let lane = core.pool.lanes[0]
        #expect(lane.mayPark)
        await Self.look(core, at: [restricted])
        #expect(!lane.mayPark && !lane.mayYield)
        await Self.look(core, at: nil)
        #expect(!lane.mayPark)
        await Self.look(core, at: [Queue(name: "q")])
        #expect(lane.mayPark && lane.mayYield)
    }

    @Test func aTTLInTheSettingsCountsBeforeItsPolicyIsSet() async throws {
        var queue = QueueSettings(name: "q")
        queue.messageTTL = .seconds(3)
        let core = try Self.core(queue)
        await Self.look(core, at: [Queue(name: "q")])
        #expect(!core.pool.lanes[0].mayPark)
    }

    @Test func holdingQueuesGetAPolicysTimeoutUnlessItCoversThem() async throws {
        let core = try Self.core()
        var timeout: QueueArgument? {
            core.celery.consumerTimeouts.applied(to: core.pool.lanes[0].queue).arguments["x-consumer-timeout"]
        }
        let queue = Queue(name: "q", effectivePolicy: ["consumer-timeout": .integer(7_200_000)])
        await Self.look(core, at: [queue, Queue(name: "chard.turn.q")])
        #expect(timeout == .long(7_200_000))
        await Self.look(core, at: [queue, Queue(name: "chard.turn.q", effectivePolicy: queue.effectivePolicy)])
        #expect(timeout == nil)
    }

    @Test func aPolicysTimeoutIsKnownAlsoIfItCoversTheHoldingQueues() async throws {
        let core = try Self.core()
        let timeouts = core.celery.consumerTimeouts
        var settings = core.pool.lanes[0].queue
        #expect(timeouts.timeout(of: settings) == .seconds(1800))
        settings.arguments["x-consumer-timeout"] = .integer(600_000)
        #expect(timeouts.timeout(of: settings) == .seconds(600))

        let queue = Queue(name: "q", effectivePolicy: ["consumer-timeout": .integer(60_000)])
        await Self.look(core, at: [queue, Queue(name: "chard.turn.q", effectivePolicy: queue.effectivePolicy)])
        #expect(timeouts.timeout(of: settings) == .seconds(60))
    }
}
