public import CeleryProtocol
import ChardIO
import Glibc
import Logging
import Synchronization

extension Celery {
    /// What workers and senders tell from now on, in the order in which it arrives: maps as Celery's events are.
    ///
    /// It goes on through lost connections until nobody listens any more. Who does not keep up misses the oldest.
    public func events() -> AsyncStream<CeleryMap> {
        AsyncStream(bufferingPolicy: .bufferingNewest(100_000)) { continuation in
            let work = Task {
                await listen(patience: .seconds(5)) { batch in
                    for event in batch.events { continuation.yield(event) }
                }
                continuation.finish()
            }
            continuation.onTermination = { _ in work.cancel() }
        }
    }

    /// Listens until the task is cancelled. While `body` works on what has come, the next events wait here, and when
    /// these are too many, in the broker.
    ///
    /// - Parameters:
    ///   - patience: How long events wait in the broker; those that wait longer are lost there without a word.
    ///   - maxEvents: How many wait here.
    ///   - maxBytes: And how many bytes of messages.
    package func listen(
        patience: Duration,
        maxEvents: Int = 20_000,
        maxBytes: Int = 16 << 20,
        _ body: (EventInbox.Batch) async -> Void
    ) async {
        let waker = Waker()
        let inbox = EventInbox(maxEvents: maxEvents, maxBytes: maxBytes, waker: waker)
        let (exchanges, signing) = (configuration.exchanges, ControlSigning(configuration))
        let reactor = Reactor(name: "chard-events", waker: waker) { [broker, logger] waker in
            let session = broker.session(name: "chard events", logger: logger, waker: waker)
            return [
                EventReceiver(session, exchanges: exchanges, signing: signing, patience: patience, inbox: inbox, logger: logger)
            ]
        }
        defer { reactor.stop() }
        while !Task.isCancelled, var batch = await inbox.take() {
            if configuration.encryption.ring != nil { batch.events = batch.events.map { EncryptedFields.revealed(event: $0) } }
            await body(batch)
        }
    }

    /// Tells monitors of sent tasks, as far as `send_sent_event` asks for it. What cannot be told is not an error of
    /// sending.
    func announce(_ drafts: [TaskMessage.Draft], queues: [String]) async {
        guard configuration.broker.sendSentEvent else { return }
        do {
            try await declareEvents()
            let signing = ControlSigning(configuration)
            try await publisher.publish(
                try zip(drafts, queues).map { try signing.signed(event: sentEvent($0, queue: $1)) },
                timeout: configuration.broker.publishTimeout
            )
        } catch {
            logger.warning("publishing task-sent events for \(drafts.count.counted("task")): \(error)")
        }
    }

    /// Tells monitors something that is neither of a worker nor of a task; returns when the broker has it.
    ///
    /// - Parameters:
    ///   - type: With `-` between its words, which are `.` in the routing key.
    ///   - nodename: Who tells it, e.g. `autoscaler@host`.
    ///   - clock: A number that grows from event to event.
    package func tell(
        _ type: String,
        _ fields: CeleryMap,
        as nodename: String,
        clock: Int,
        timeout: Duration
    ) async throws(BrokerError) {
        try await declareEvents()
        var body: [UInt8] = []
        let format = EventFormat(nodename: nodename, pid: Int(processID))
        format.write(type, fields: fields, clock: clock, now: WallClock.microseconds, into: &body)
        let message = BrokerMessage(
            exchange: configuration.broker.eventExchange,
            routingKey: EventMessage.routingKey(of: type),
            mandatory: false,
            properties: EventMessage.properties(hostname: nodename),
            body: body
        )
        try await publisher.publish([try ControlSigning(configuration).signed(event: message)], timeout: timeout)
    }

    private func declareEvents() async throws(BrokerError) {
        guard !hasDeclaredEvents.load(ordering: .relaxed) else { return }
        let exchange = configuration.exchanges.eventExchange
        try await publisher.perform { (queues) throws(BrokerError) in try queues.declare(exchange) }
        hasDeclaredEvents.store(true, ordering: .relaxed)
    }

    private func sentEvent(_ draft: TaskMessage.Draft, queue: String) -> BrokerMessage {
        var event = TaskEvent.sent(TaskEvent.Description(draft), queue: queue, exchange: "", routingKey: queue)
        if let keys = configuration.encryption.keys { event = keys.hiding(event) }
        let format = EventFormat(nodename: origin, pid: Int(processID))
        var body: [UInt8] = []
        // Receivers put their own clock in its place (celery/events/receiver.py).
        format.write(event, id: draft.id, clock: 0, now: WallClock.microseconds, into: &body)
        return BrokerMessage(
            exchange: configuration.broker.eventExchange,
            routingKey: EventMessage.routingKey(of: event.type),
            mandatory: false,
            properties: EventMessage.properties(hostname: origin),
            body: body
        )
    }
}

extension EventFormat {
    package init(nodename: String, pid: Int) { self.init(hostname: nodename, utcoffset: Self.localOffset, pid: pid) }

    /// Hours that local time lies west of UTC now (`celery/utils/time.py` `utcoffset`).
    private static var localOffset: Double {
        var now = time(nil)
        var local = tm()
        localtime_r(&now, &local)
        return -Double(local.tm_gmtoff) / 3600
    }
}
