import ChardClient
import ChardIO

/// A broker in memory, for tests and simulations. It is also its own client.
struct MemoryBroker: Broker, BrokerClient {
    let link: MemoryLink

    var capabilities: BrokerCapabilities {
        var capabilities: BrokerCapabilities = [.celeryConsumers, .declaredQueues]
        if link.faults.hasLeases { capabilities.formUnion(.leases) }
        return capabilities
    }

    func client(name: String, logger: Logger) -> any BrokerClient { self }
    func session(name: String, logger: Logger, waker: Waker) -> any BrokerSession { MemorySession(link.servers) }
    func wait(for delay: Duration) -> Duration { max(delay, .zero) }

    func begin(_ messages: [BrokerMessage], timeout: Duration) async -> PublishConfirms {
        let confirms = PublishConfirms(count: messages.count)
        await link.broker { queues, now in
            for (index, message) in messages.enumerated() {
                do throws(BrokerError) {
                    try publish(message, delay: .zero, to: &queues, now: now)
                    confirms.note(nil, of: index)
                } catch {
                    confirms.note(error, of: index)
                }
            }
        }
        return confirms
    }

    func publish(_ message: BrokerMessage, delay: Duration, isFine: Bool) async throws(BrokerError) {
        try await link.broker { (queues, now) throws(BrokerError) in
            try publish(message, delay: delay, to: &queues, now: now)
        }
    }

    /// Enqueues a message, and then throws if the link's faults lose its confirm.
    private func publish(
        _ message: BrokerMessage,
        delay: Duration,
        to queues: inout MemoryQueues,
        now: Int64
    ) throws(BrokerError) {
        try queues.publish(link.faults.lacksTokens ? message : message.withToken, delay: delay, now: now)
        if let error = link.faults.published(message) { throw error }
    }

    func perform<Value: Sendable>(
        timeout: Duration,
        _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
    ) async throws(BrokerError) -> Value {
        try await link.request { (servers) throws(BrokerError) in
            let access = MemoryQueueAccess(servers)
            defer { access.requeueTaken() }
            return try body(access)
        }
    }

    func reader() -> any QueueReader { MemoryQueueAccess(link.servers) }

    func stop() {}
}
