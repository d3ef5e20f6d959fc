import ChardIO
import ChardRabbitMQManagement
import Logging

/// Learns which limits the broker applies to the consumed queues. AMQP reveals neither policies nor the arguments of a
/// queue that exists already.
struct QueueLimitWatch: WorkerComponent {
    /// Reads a queue from the management API. It returns nil if the queue does not exist.
    typealias Lookup = @Sendable (_ name: String) async throws -> RabbitMQManagement.Queue?

    let context: WorkerContext
    let pool: WorkerPool
    /// Nil without `management.url`.
    var lookup: Lookup?

    init(_ core: WorkerCore) {
        context = core.context
        pool = core.pool
        guard let management = RabbitMQManagement(configuration.management, timeoutAtMost: .seconds(5)) else { return }
        let virtualHost = configuration.broker.urls.first?.virtualHost ?? "/"
        lookup = { try await management.queue($0, virtualHost: virtualHost) }
    }

    /// Runs until it is cancelled.
    func run() async {
        // For its first seconds, the management API reports no policy for a queue that this worker has just created.
        var intervals = Backoff(from: .seconds(1), to: .seconds(30))
        while (try? await Task.sleep(for: intervals.pause)) != nil {
            await look()
            intervals.grow()
        }
    }

    /// Updates the limits of all shared queues and partitions. After a failure, the last known limits stay in force.
    func look() async {
        let lanes = pool.consumed.filter(\.isShared)
        if configuration.broker.isRedis {
            // A maximum length with `reject-publish` is the only such limit that a Redis broker applies.
            for lane in lanes {
                let arguments = lane.queue.arguments
                let rejects = arguments["x-overflow"] == .string("reject-publish")
                _ = lane.setRestricted(rejects && arguments["x-max-length"] != nil)
            }
        } else if let lookup {
            do {
                for lane in lanes + pool.consumed.filter(\.isPartition) { try await look(at: lane, lookup) }
            } catch {
                guard !Task.isCancelled else { return }
                celery.troubles.note("reading the queues' policies", error, isBypassed: true)
            }
        }
    }

    private func look(at lane: Lane, _ lookup: Lookup) async throws {
        let name = lane.queue.name
        guard let queue = try await lookup(name) else { return }
        let isRestricted = queue.isRestricted || lane.queue.isRestricted
        if lane.isShared, lane.setRestricted(isRestricted), isRestricted {
            logger.info("queue \(name) has a TTL, a maximum length or a single active consumer, so no task is parked")
        }

        let timeout = queue.consumerTimeout
        // If a policy covers Chard's queues too, they get no timeout argument, which would keep the policy from raising
        // it.
        var isCovered = false
        if timeout != nil { isCovered = try await lookup(ParkedMessage.turns(of: name))?.policyTimeout == timeout }
        celery.consumerTimeouts.set(timeout, of: name, coversHoldingQueues: isCovered)
    }
}
