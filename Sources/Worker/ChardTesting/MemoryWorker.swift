import CeleryWorker
import ChardCompression
import ChardMemory

/// Picks messages from the memory broker, and has the worker's own pipeline handle them.
final class MemoryWorker: Sendable {
    let celery: Celery
    let servers: MemoryServers
    private let clock = FrozenClock()

    init(_ configuration: WorkerConfiguration, logger: Logger, flowControl: Bool) throws {
        let accept = try AcceptContent(configuration.worker.acceptContent)
        let limits = DecodingLimits(maxBodyBytes: configuration.worker.maxBodySize).exact
        let envelopes = Envelopes(configuration)
        let broker = MemoryQueues { (message) throws(BrokerError) in try Self.decode(message, envelopes, accept, limits)
        }
        servers = MemoryServers(clock: clock, broker: broker)
        var stores = MemoryLink(to: servers).stores(withHolds: flowControl)
        stores.state = MemoryState(clock: clock, sessionTTL: configuration.state.sessionTTL)
        celery = Celery(configuration: configuration, logger: logger, stores: stores)
    }

    private static func decode(
        _ message: BrokerMessage,
        _ envelopes: Envelopes?,
        _ accept: AcceptContent,
        _ limits: DecodingLimits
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
        servers.broker { $0.ready + $0.delayed }
            .filter {
                $0.task?.header("x-chard-reason") == nil && !$0.queue.hasPrefix(ParkedMessage.holdingQueuePrefix)
            }
            .sorted { $0.number < $1.number }
    }

    func waiting(_ id: String) -> MemoryQueues.Entry? { waiting.first { $0.task?.id == id } }

    /// The message of a task, or else the oldest one of the same workflows that a task is registered for.
    ///
    /// - Parameter roots: The first tasks of these workflows.
    func next(leadingTo id: String, roots: Set<String>) -> MemoryQueues.Entry? {
        waiting(id)
            ?? waiting.first { entry in
                entry.task.map { celery.knows($0.task) && $0.rootID.map(roots.contains) == true } ?? false
            }
    }

    /// The server that the message waits for, while the test keeps it unavailable.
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
        let name = String(entry.queue.trimmingPrefix(ParkedMessage.turns(of: "")))
        let queue = celery.configuration.consumedQueues.first { $0.name == name }
        return try TestDelivery(
            entry,
            celery,
            queue: queue ?? celery.configuration.catalogue.queue(named: name),
            servers
        )
    }

    func finalState(of id: String) -> ResultDocument? {
        servers.results { $0.documents[id] }.flatMap { $0.status.isReady ? $0 : nil }
    }
}
