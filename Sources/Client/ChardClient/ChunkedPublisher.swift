/// Publishes messages in chunks. Each chunk has its own confirm timeout, and only a few are in flight at once.
///
/// If a message's queue is missing, the queue is declared as Celery would, and the message is sent once more.
struct ChunkedPublisher {
    /// The number of messages in one chunk.
    static let part = 1000
    private static let maxChunksInFlight = 12

    private let celery: Celery
    private let timeout: Duration
    private var inFlight: [(messages: [BrokerMessage], confirms: PublishConfirms)] = []
    /// The messages that the broker has returned as unroutable.
    private var returned: [BrokerMessage] = []

    init(by celery: Celery, timeout: Duration?) {
        self.celery = celery
        self.timeout = timeout ?? celery.configuration.broker.publishTimeout
    }

    /// Starts publishing more messages, after waiting until few enough chunks are in flight.
    ///
    /// - Throws: The broker's error for an earlier message. Add no more after that.
    mutating func add(_ messages: [BrokerMessage]) async throws(BrokerError) {
        guard messages.count > Self.part else { return try await addChunk(messages) }
        for start in stride(from: 0, to: messages.count, by: Self.part) {
            try await addChunk(Array(messages[start..<min(start + Self.part, messages.count)]))
        }
    }

    private mutating func addChunk(_ messages: [BrokerMessage]) async throws(BrokerError) {
        while inFlight.count >= Self.maxChunksInFlight { try await awaitOldestChunk() }
        // Returned messages are sent again first, to keep the order.
        if !returned.isEmpty { try await finish() }
        let catalogue = celery.configuration.catalogue
        let messages = catalogue.broadcasts.isEmpty ? messages : messages.map(catalogue.addressed)
        inFlight.append((messages, await celery.publisher.begin(messages, timeout: timeout)))
    }

    /// Waits until the broker has confirmed all messages.
    mutating func finish() async throws(BrokerError) {
        while !inFlight.isEmpty { try await awaitOldestChunk() }
        guard !returned.isEmpty else { return }

        let missingQueues = Set(returned.filter(\.exchange.isEmpty).map(\.routingKey))
        for queue in missingQueues where !QueueSettings.isOfOneWorker(queue) {
            try await celery.declare(queue)
        }
        try await celery.publisher.publish(returned, timeout: timeout)
        returned = []
    }

    private mutating func awaitOldestChunk() async throws(BrokerError) {
        let (messages, confirms) = inFlight.removeFirst()
        let failures = await confirms.failures
        if let failure = failures.first(where: { $0.error.kind != .unroutable }) {
            // The caller may assume that nothing is sent after an error.
            for (_, confirms) in inFlight { _ = await confirms.failures }
            inFlight = []
            throw failure.error
        }
        returned += failures.map { messages[$0.index] }
    }
}
