import CeleryWorker
import ChardCompression
import ChardMemory

/// The servers and the clock behind a ``TestWorker``. It picks messages from the memory broker, and has the worker's
/// own pipeline handle them.
final class MemoryWorker: Sendable {
    let celery: Celery
    let servers: MemoryServers
    private let clock = FrozenClock()

    init(_ configuration: WorkerConfiguration, logger: Logger, flowControl: Bool) throws {
        let accept = try AcceptContent(configuration.worker.acceptContent)
        let limits = DecodingLimits(maxBodyBytes: configuration.worker.maxBodySize).exact
        let envelopes = Envelopes(configuration)
        let broker = MemoryQueues { (message) throws(BrokerError) in
            try Self.decode(message, envelopes: envelopes, accept: accept, limits: limits)
        }

        servers = MemoryServers(clock: clock, broker: broker)
        var stores = MemoryLink(to: servers).stores(withHolds: flowControl)
        stores.state = MemoryState(clock: clock, sessionTTL: configuration.state.sessionTTL)
        celery = Celery(configuration: configuration, logger: logger, stores: stores)
    }

    /// Decodes a task as a worker would, including its decryption and decompression.
    private static func decode(
        _ message: BrokerMessage,
        envelopes: Envelopes?,
        accept: AcceptContent,
        limits: DecodingLimits
    ) throws(BrokerError) -> TaskMessage {
        let raw = RawMessage(properties: message.properties, body: message.body)
        do {
            let opened = try envelopes?.open(raw, limits: limits) ?? raw
            return try TaskMessage.decode(
                properties: opened.properties,
                body: opened.body,
                in: opened.bytes,
                deliveryInfo: DeliveryInfo(exchange: "", routingKey: message.routingKey, redelivered: false),
                accept: accept,
                limits: limits
            ) { format, bytes, maxBytes in
                try Compression.decompress(Compression.Format(named: format.headerValue), bytes, maxBytes: maxBytes)
            }
        } catch {
            throw BrokerError(kind: .invalid, attempt: "sending to \(message.routingKey)", reason: error.reason)
        }
    }

    /// The messages that a worker would get sooner or later, in the order in which they were sent.
    var waiting: [MemoryQueues.Entry] {
        let entries = servers.broker { $0.ready + $0.delayed }
        let deliverable = entries.filter { entry in
            let isDeadLetter = entry.task?.header("x-chard-reason") != nil
            let isParked = entry.queue.hasPrefix(ParkedMessage.holdingQueuePrefix)
            return !isDeadLetter && !isParked
        }
        return deliverable.sorted { $0.number < $1.number }
    }

    func waiting(_ id: String) -> MemoryQueues.Entry? { waiting.first { $0.task?.id == id } }

    /// Returns a task's message, or else the oldest message of the same workflows whose task is registered.
    ///
    /// - Parameter roots: The first tasks of these workflows.
    func next(leadingTo id: String, roots: Set<String>) -> MemoryQueues.Entry? {
        if let entry = waiting(id) { return entry }
        return waiting.first { entry in
            guard let task = entry.task, let rootID = task.rootID else { return false }
            return celery.knows(task.task) && roots.contains(rootID)
        }
    }

    /// Returns the server that a message waits for, while the test keeps that server unavailable.
    func missingServer(of entry: MemoryQueues.Entry) -> String? {
        guard let server = entry.task?.awaitedServer, let outages = celery.awaitedServers as? any TestOutages else {
            return nil
        }
        return outages.isUnavailable(server) ? server : nil
    }

    /// Lets the time pass that the message has to wait, and delivers it.
    ///
    /// - Throws: `CeleryError` if two tasks have one name, `ExceptionRecord` if this one is not registered.
    func deliver(_ entry: MemoryQueues.Entry) throws -> TestDelivery {
        servers.broker { $0.remove(entry) }
        if let name = entry.task?.task, !celery.knows(name) { throw ExceptionRecord.notRegistered(name) }

        clock.advance(to: max(entry.due, entry.task?.eta?.microsecondsSince1970 ?? 0))

        // A message in a turn queue runs under the settings of the queue that it was parked for.
        let queueName = String(entry.queue.trimmingPrefix(ParkedMessage.turns(of: "")))
        let consumedQueue = celery.configuration.consumedQueues.first { $0.name == queueName }
        let queue = consumedQueue ?? celery.configuration.catalogue.queue(named: queueName)
        return try TestDelivery(entry, celery: celery, queue: queue, servers: servers)
    }

    /// Returns a task's stored state if that is final.
    func finalState(of id: String) -> ResultDocument? {
        guard let document = servers.results({ $0.documents[id] }), document.status.isReady else { return nil }
        return document
    }
}
