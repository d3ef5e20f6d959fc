import CeleryProtocol
import Logging

/// Lists the delayed tasks of this worker's queues, whichever worker has delayed them.
///
/// All workers of a queue get the same `inspect scheduled`. The first to ask for its ticket lists the queue, so each
/// task appears once.
package struct DelayedTaskListing: EngineComponent {
    package typealias Entry = ScheduledTaskStore.Entry

    /// The result of asking the broker which queues this worker lists for a ticket.
    private enum QueueClaim {
        case granted([Lane])
        /// The broker cannot list delayed messages.
        case unsupported
    }

    private static let timeout = Duration.seconds(5)

    package let resources: EngineResources

    init(_ resources: EngineResources) { self.resources = resources }

    /// The delayed tasks of the queues that this worker lists for a request. Nil if neither the broker nor Redis can
    /// list them.
    package func entries(ticket: String) async -> [Entry]? {
        let lanes = pool.lanes.all.filter { $0.queue.broadcast == nil }
        // The ticket is hashed, because a client chooses it and it becomes a part of a key.
        let ticket = MessageToken.name(from: ticket)
        do {
            if celery.broker.capabilities.contains(.exactDelays) {
                return try await listInBroker(lanes, ticket: ticket)
            }
            return try await ScheduledTaskStore(celery)?.entries(of: lanes.map(\.queue.name), ticket: ticket)
        } catch {
            logger.warning("listing delayed tasks: \(error); the reply has only those that this worker has delayed")
            return nil
        }
    }

    private func listInBroker(_ lanes: [Lane], ticket: String) async throws -> [Entry]? {
        guard case .granted(let claimed) = try await claim(lanes, ticket: ticket) else { return nil }
        var all: [Entry] = []
        for lane in claimed { all += try await readPages(of: lane) }
        return all
    }

    /// Claims the queues that no other worker has claimed for this ticket.
    private func claim(_ lanes: [Lane], ticket: String) async throws -> QueueClaim {
        try await celery.publisher.perform(timeout: Self.timeout) { (queues) throws(BrokerError) -> QueueClaim in
            guard let listing = queues as? any DelayListing else { return .unsupported }
            var claimed: [Lane] = []
            for lane in lanes where try listing.claimDelayed(of: lane.queue.name, ticket: ticket) {
                claimed.append(lane)
            }
            return .granted(claimed)
        }
    }

    /// Reads a queue's delayed tasks in pages, so that large messages block neither Redis nor this worker's retries.
    private func readPages(of lane: Lane) async throws -> [Entry] {
        var listed: [Entry] = []
        var next: String? = ""
        while let cursor = next, listed.count < ScheduledTaskStore.limit {
            let page = try await celery.publisher.perform(timeout: Self.timeout) { (queues) throws(BrokerError) in
                try (queues as? any DelayListing)?.delayed(of: lane.queue.name, after: cursor)
            }
            if let page { listed += scheduledTasks(in: page.batch, of: lane) }
            next = page?.cursor
        }
        return Array(listed.prefix(ScheduledTaskStore.limit))
    }

    /// The tasks with an ETA in a page. The other messages wait for one of Chard's rules, and are not listed.
    private func scheduledTasks(in batch: DeliveryBatch, of lane: Lane) -> [Entry] {
        let info = TaskInfo(context: context)
        return batch.deliveries.indices.compactMap { index in
            let delivery = Delivery(PriorityDispatch.Entry(batch: batch, index: index, epoch: 0), lane: lane)
            guard let message = try? context.decode(delivery), let eta = message.eta else { return nil }
            return Entry(eta: eta, info: info.kept(message))
        }
    }
}
