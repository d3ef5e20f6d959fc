/// Publishes messages in chunks. Each chunk has its own confirm timeout, and only a few are in flight at once.
///
/// A queue that is not there is declared as Celery would, once.
struct ChunkedPublisher {
    /// Messages per chunk.
    static let part = 1000
    private static let partsUnderWay = 12

    private let celery: Celery
    private let timeout: Duration
    private var underWay: [(messages: [BrokerMessage], confirms: PublishConfirms)] = []
    /// Those that no queue took.
    private var returned: [BrokerMessage] = []

    init(by celery: Celery, timeout: Duration?) {
        self.celery = celery
        self.timeout = timeout ?? celery.configuration.broker.publishTimeout
    }

    /// Publishes more messages, when few enough are in flight.
    ///
    /// - Throws: The broker's error for an earlier message. Add no more after that.
    mutating func add(_ messages: [BrokerMessage]) async throws(BrokerError) {
        guard messages.count > Self.part else { return try await addPart(messages) }
        for start in stride(from: 0, to: messages.count, by: Self.part) {
            try await addPart(Array(messages[start..<min(start + Self.part, messages.count)]))
        }
    }

    private mutating func addPart(_ messages: [BrokerMessage]) async throws(BrokerError) {
        while underWay.count >= Self.partsUnderWay { try await settleFirst() }
        // Returned messages are sent again first, to keep the order.
        if !returned.isEmpty { try await finish() }
        let catalogue = celery.configuration.catalogue
        let messages = catalogue.broadcasts.isEmpty ? messages : messages.map(catalogue.addressed)
        underWay.append((messages, await celery.publisher.begin(messages, timeout: timeout)))
    }

    /// Waits until the broker has them all.
    mutating func finish() async throws(BrokerError) {
        while !underWay.isEmpty { try await settleFirst() }
        guard !returned.isEmpty else { return }
        for queue in Set(returned.filter(\.exchange.isEmpty).map(\.routingKey))
        where !QueueSettings.isOfOneWorker(queue) { try await celery.declare(queue) }
        try await celery.publisher.publish(returned, timeout: timeout)
        returned = []
    }

    private mutating func settleFirst() async throws(BrokerError) {
        let (messages, confirms) = underWay.removeFirst()
        let failures = await confirms.failures
        if let failure = failures.first(where: { $0.error.kind != .unroutable }) {
            // The caller may assume that nothing is sent after an error.
            for (_, confirms) in underWay { _ = await confirms.failures }
            underWay = []
            throw failure.error
        }
        returned += failures.map { messages[$0.index] }
    }
}
