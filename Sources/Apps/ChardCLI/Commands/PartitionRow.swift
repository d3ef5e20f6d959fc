import CeleryWorker
import ChardStores

/// One partition as broker and Redis show it.
struct PartitionRow {
    var number: Int
    var queue: String
    /// nil: the queue is not there yet.
    var status: QueueStatus?
    /// nil: nobody, or the partitions are not shared by way of Redis.
    var owner: String?
    var servedBy: [String]

    /// Asks the broker for all queues, and Redis, where there is one, for the owners.
    static func all(
        _ configuration: WorkerConfiguration,
        _ partitions: PartitionSettings
    ) async throws -> [PartitionRow] {
        let broker = try await configuration.connectToBroker(name: "chard partitions")
        var statuses: [QueueStatus?] = []
        for queue in partitions.queues { statuses.append(try await broker.status(of: queue.name)) }
        broker.stop()
        var view = PartitionTable.View()
        let celery = Celery(configuration: configuration.quiet)
        defer { celery.close() }
        await celery.checkStore()
        if let store = celery.store { view = try await PartitionTable(store.client, configuration).read() }
        return statuses.enumerated().map { number, status in
            PartitionRow(
                number: number,
                queue: partitions.name(number),
                status: status,
                owner: view.assignment.owners[number],
                servedBy: view.serving.filter { view.members.contains($0.key) && $0.value.contains(number) }.keys
                    .sorted()
            )
        }
    }

    var value: CeleryValue {
        [
            "partition": .int(number),
            "queue": .string(queue),
            "waiting": status.map { .int($0.messages) } ?? .null,
            "consumers": status.map { .int($0.consumers) } ?? .null,
            "owner": owner.map(CeleryValue.string) ?? .null,
            "served_by": .array(servedBy.map(CeleryValue.string)),
        ]
    }
}
