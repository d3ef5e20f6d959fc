import ChardHTTP
import ChardRabbitMQ
import ChardRabbitMQManagement

/// Finds delayed tasks that are due, but that RabbitMQ does not pass on from their delay queue.
///
/// Every delayed task is in transit for a moment, so one reading proves nothing. A queue counts as stuck once its
/// number of messages in transit has stood still for a while.
package struct StuckDelays: Sendable {
    /// A delay queue that has messages in transit.
    package struct Queue: Sendable, Hashable {
        package var name: String
        /// The number of messages in transit.
        package var messages: Int
        /// The time of the first reading since which no message has left.
        var since: Double

        /// The problem in one sentence.
        package var text: String {
            "\(messages) delayed \(messages == 1 ? "task is" : "tasks are") due but stuck in \(name)"
        }

        /// The likely cause, and what an operator can do.
        package var advice: String {
            let setting = "set dead_letter_worker_publisher_confirm_timeout to 5000 in its advanced.config"
            let retry = "RabbitMQ retries only every 3 minutes unless you \(setting)"
            if name.hasPrefix(DelayGate.prefix) {
                let target = name.dropFirst(DelayGate.prefix.count)
                return "check that queue \(target) exists, is running and is not full. \(retry)"
            }

            let advice = "the next queue was unavailable, usually during a broker restart. \(retry)"
            guard name == DelayQueue(level: 0).name else { return advice }
            return advice
                + ". If they never leave, release 0.1.0 left them: create a queue named \"chard check\", wait until "
                + "they have moved there, and delete it. Do not purge \(name)"
        }
    }

    /// How many messages RabbitMQ forwards at a time. Once they are all stuck, further ones pile up behind them.
    private static let window = 32
    private var queues: [String: Queue] = [:]

    package init() {}

    /// Whether any message was in transit at the last reading.
    package var hasSuspects: Bool { !queues.isEmpty }

    /// Adds a reading of the broker's queues.
    ///
    /// - Parameter now: Seconds on any clock.
    package mutating func observe(_ reading: [RabbitMQManagement.Queue], now: Double) {
        let before = queues
        queues = [:]
        for queue in reading where queue.name.hasPrefix("chard.delay.") || queue.name.hasPrefix("celery_delayed_") {
            guard let count = queue.messagesInTransit, count > 0 else { continue }
            var since = now
            if let previous = before[queue.name] {
                let isPilingUp = count > previous.messages && previous.messages >= Self.window
                if count == previous.messages || isPilingUp { since = previous.since }
            }
            queues[queue.name] = Queue(name: queue.name, messages: count, since: since)
        }
    }

    /// The queues from which nothing has left for `seconds`.
    package func stuck(for seconds: Double, now: Double) -> [Queue] {
        queues.values.filter { now - $0.since >= seconds }.sorted { $0.name < $1.name }
    }
}

extension StuckDelays {
    /// This is slightly longer than the interval at which RabbitMQ counts messages.
    private static let readingIntervalSeconds = 5.5

    /// The findings of `chard check` about stuck delays. While messages are in transit, it takes two more readings,
    /// because RabbitMQ counts them every 5 s.
    ///
    /// - Parameters:
    ///   - first: The first reading of the queues.
    ///   - targets: The configured queues. Tasks for other queues may be another application's.
    package static func findings(
        _ first: [RabbitMQManagement.Queue],
        targets: [String],
        management: RabbitMQManagement,
        virtualHost: String
    ) async throws -> [SettingsCheck.Finding] {
        let interval = readingIntervalSeconds
        var delays = StuckDelays()
        let gates = Set(targets.map { DelayGate(target: $0).name })
        delays.observe(first.filter { !$0.name.hasPrefix(DelayGate.prefix) || gates.contains($0.name) }, now: 0)

        let suspects = Set(delays.queues.keys)
        for time in [interval, 2 * interval] where delays.hasSuspects {
            try await Task.sleep(for: .seconds(interval))
            let reading = try await management.queues(virtualHost: virtualHost)
            delays.observe(reading.filter { suspects.contains($0.name) }, now: time)
        }
        return delays.stuck(for: 2 * interval, now: 2 * interval).map {
            SettingsCheck.Finding(.problem, "delays", "\($0.text); \($0.advice)")
        }
    }
}
