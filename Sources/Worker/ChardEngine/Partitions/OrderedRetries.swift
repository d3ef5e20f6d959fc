import CeleryProtocol
import OrderedCollections
import Synchronization

/// Publishes the retries of a serial partition to its turn queue, which ``PartitionOrder`` empties before the
/// partition's next task starts. The broker has the retry throughout, so it keeps its position through any restart.
struct OrderedRetries: EngineComponent {
    let resources: EngineResources

    /// Whether a retry of the run goes to the turn queue, if it is addressed to the run's own partition.
    func applies(to run: TaskRun) -> Bool {
        run.delivery.lane.isSerial && resources.embedding?.hasOneMessage != true
    }

    /// Publishes a run's retry ahead of the partition's other messages.
    ///
    /// - Returns: False if the caller must publish it, because it is for another queue or the turn queue is denied.
    func publish(_ retry: BrokerMessage, of run: TaskRun) async throws(BrokerError) -> Bool {
        let lane = run.delivery.lane
        guard applies(to: run), isAddressed(retry, to: lane.queue) else { return false }
        let turnQueue = ParkedMessage.turns(of: lane.queue.name)
        guard !lane.isTurnQueueDenied.load(ordering: .relaxed) else {
            noteDenial(of: turnQueue)
            return false
        }

        let (copy, marker) = try messages(for: retry, in: lane)
        let model = celery.consumerTimeouts.applied(to: lane.queue)
        lane.retryFreeEpoch.store(Lane.noEpoch, ordering: .relaxed)
        try await celery.publisher.perform { (queues) throws(BrokerError) in
            try queues.declare(turnQueue, like: model)
        }

        // The marker of an earlier attempt stays in the partition until its owner finds the turn queue empty. That can
        // have happened only if this worker has lost the channel.
        try await send(run.delivery.isTurn ? [copy] : [copy, marker], in: lane)
        if run.delivery.isTurn, !run.delivery.isCurrent { try await send([marker], in: lane) }
        return true
    }

    private func send(_ messages: [BrokerMessage], in lane: Lane) async throws(BrokerError) {
        let failures = await celery.publisher.failures(of: messages, timeout: configuration.broker.publishTimeout)
        for (index, error) in failures {
            // A full partition needs no marker, because it has other messages to deliver.
            guard error.kind == .rejected, messages[index].routingKey == lane.queue.name else { throw error }
        }
    }

    private func isAddressed(_ retry: BrokerMessage, to partition: QueueSettings) -> Bool {
        retry.routingKey == partition.name
            && (retry.exchange.isEmpty || retry.exchange == partition.partition?.exchange)
    }

    private func messages(
        for retry: BrokerMessage,
        in lane: Lane
    ) throws(BrokerError) -> (copy: BrokerMessage, marker: BrokerMessage) {
        do {
            return (try copyForTurnQueue(of: retry, in: lane), try RetryMarker.message(to: lane.queue.name))
        } catch {
            throw BrokerError(kind: .invalid, attempt: "keeping a retry in \(lane.queue.name)", reason: "\(error)")
        }
    }

    private func copyForTurnQueue(of retry: BrokerMessage, in lane: Lane) throws -> BrokerMessage {
        var copy = retry
        if !retry.exchange.isEmpty {
            // A Python task sees its exchange and routing key, and the signature names them too.
            var properties = try BasicProperties(decoding: retry.properties)
            properties.headers?[PythonMessage.routeHeader] = [.string(retry.exchange), .string(retry.routingKey)]
            copy.properties = try properties.encoded()
            copy.exchange = ""
            try context.envelopes?.signing?.renewHeaders(of: &copy, route: (retry.exchange, retry.routingKey))
        }
        copy.routingKey = ParkedMessage.turns(of: lane.queue.name)
        return copy
    }

    private func noteDenial(of turnQueue: String) {
        let denial = BrokerError(
            kind: .denied,
            attempt: "using queue \(turnQueue)",
            reason: "later tasks overtake retries until the broker's user has permissions for chard.*"
        )
        troubles.note("keeping a retry's position", denial, isBypassed: true)
    }
}

extension Delivery {
    /// Whether the message is a retry that keeps its partition's later tasks waiting.
    var isOrderedRetry: Bool { lane.isSerial && isTurn }

    /// The queue to which a copy must go, so that an ordered retry keeps its position. Nil for other messages.
    package var orderedRetryQueue: String? { isOrderedRetry ? ParkedMessage.turns(of: lane.queue.name) : nil }
}
