import ChardServices
import Synchronization

/// Returns the tasks to their queues that were parked by a worker without the store in the broker, such as one of an
/// earlier release. Only `BrokerLineIndex` lists their holding queues, so no worker with the store would fetch them.
struct IndexedTaskReturn: EngineComponent {
    private static let interval = Duration.seconds(5)
    /// The time between two checks while there is no index.
    private static let idleInterval = Duration.seconds(600)

    let resources: EngineResources
    private let flow: FlowState

    init(_ resources: EngineResources, _ flow: FlowState) {
        self.resources = resources
        self.flow = flow
    }

    var loop: BackgroundLoop {
        BackgroundLoop("returning tasks that were parked without Redis", every: Self.interval, for: celery) { _ in
            guard broker.connection.isConnected, !broker.isDraining.load(ordering: .relaxed) else { return nil }
            guard flow.store != nil, try await hasIndex() else { return Self.idleInterval }
            for lane in pool.consumed where lane.isShared && !lane.isPartition {
                try await returnTasks(to: lane.queue.name)
            }
            return nil
        }
    }

    /// Most apps have no index, and keep no connection open to find that out.
    private func hasIndex() async throws -> Bool {
        if flow.index.queuesWithParkedTasks().isEmpty, try await !flow.index.exists() { return false }
        return try await flow.index.refresh()
    }

    private func returnTasks(to queue: String) async throws {
        var cursor = 0
        for (_, number) in flow.index.lines(of: queue, from: &cursor, count: .max) {
            let source = ParkedMessage.holdingQueue(number, of: queue)
            // The other worker may park them again meanwhile, so a round moves no more than it has found.
            var remaining = try await flow.holdingQueues.count(number, of: queue) ?? 0
            while remaining > 0 {
                let moved = try await flow.holdingQueues.restore(from: source, to: queue)
                remaining = moved > 0 ? remaining - moved : 0
            }
        }
    }
}
