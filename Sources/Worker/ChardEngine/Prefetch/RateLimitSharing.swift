import ChardIO
import Logging
import Synchronization

/// Shares the tasks that wait in a window for their rate limit with each consumer that the queue gains.
///
/// Each worker has a limit of its own. Under Celery, busy workers get their share of such tasks too. Chard's have yielded,
/// so without this one worker would keep a whole burst, and the others would stay idle afterwards.
final class RateLimitSharing: EngineComponent {
    /// Gives away all but this part of the lane's waiting tasks.
    typealias Share = @Sendable (_ lane: Lane, _ status: QueueStatus, _ kept: Double) async throws(BrokerError) -> Void

    let resources: EngineResources
    private let interval: Duration
    private let watched = Mutex<Set<Int>>([])

    init(_ resources: EngineResources, interval: Duration) {
        self.resources = resources
        self.interval = interval
    }

    /// Counts the queue's consumers for as long as several tasks wait, unless it does so already.
    func watch(_ lane: Lane, share: @escaping Share) {
        guard hasSeveral(lane), watched.withLock({ $0.insert(lane.index).inserted }) else { return }
        clock.spawn { [self] in
            do {
                try await follow(lane, share)
            } catch {
                logger.debug("checking whether other workers can take the tasks of \(lane.queue.name): \(error)")
                try? await clock.sleep(for: .seconds(5))
            }
            watched.withLock { _ = $0.remove(lane.index) }
        }
    }

    private func hasSeveral(_ lane: Lane) -> Bool { lane.rateLimitedCount.load(ordering: .relaxed) > 1 }

    private func follow(_ lane: Lane, _ share: Share) async throws {
        var before = Int.max
        while hasSeveral(lane), !broker.isDraining.load(ordering: .relaxed) {
            let status = try await celery.publisher.status(of: lane.queue.name, timeout: .seconds(3))
            // This worker counts even while it yields.
            let consumers = (status?.consumers ?? 0) + (lane.isYielding.load(ordering: .relaxed) ? 1 : 0)
            // A backlog gives the new consumer its share anyway.
            if let status, status.messages == 0, consumers > before {
                try await share(lane, status, Double(before) / Double(consumers))
            }
            before = max(1, consumers)
            try await clock.sleep(for: interval)
        }
    }
}
