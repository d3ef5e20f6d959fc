import CeleryWorker
import ChardAdmin

/// `chard topology apply` and `diff` on a Redis broker.
enum RedisTopology {
    /// Explains why the commands report less than they do on RabbitMQ.
    static let note = "a Redis broker has only queues and bindings, and no policies, queue types or arguments"

    /// Declares the queues in the settings, and reports which of them were missing.
    static func apply(_ configuration: WorkerConfiguration) async throws -> [TopologyPlan.Step] {
        let broker = try await configuration.connectToBroker(name: "chard topology apply")
        defer { broker.stop() }
        let missing = try await missingQueues(configuration, broker)

        for queue in configuration.catalogue.allQueues {
            try await broker.perform { (queues) throws(BrokerError) in
                guard queue.isForEveryWorker else { return try queues.declare(queue) }
                // Each worker subscribes to a broadcast by itself.
                try queues.declare(Exchange(queue.exchange, type: "fanout", isDurable: true))
                if queue.deadLetter { try queues.declare(queue.deadLetterQueue, like: nil) }
            }
        }

        return TopologyPlan(redis: configuration.catalogue.allQueues).queues.map {
            .init(subject: "queue \($0.name)", outcome: missing.contains($0.name) ? .created : .unchanged)
        }
    }

    /// Returns the queues in the settings that the broker lacks.
    static func differences(_ configuration: WorkerConfiguration) async throws -> [TopologyDiff.Difference] {
        let broker = try await configuration.connectToBroker(name: "chard topology diff")
        defer { broker.stop() }
        return try await missingQueues(configuration, broker).map { .init(.missing, "queue \($0)") }
    }

    private static func missingQueues(
        _ configuration: WorkerConfiguration,
        _ broker: any BrokerClient
    ) async throws -> [String] {
        var missing: [String] = []
        for queue in TopologyPlan(redis: configuration.catalogue.allQueues).queues {
            if try await broker.status(of: queue.name) == nil { missing.append(queue.name) }
        }
        return missing
    }
}
