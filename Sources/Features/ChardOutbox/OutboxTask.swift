import CeleryWorker
import ChardIO
import ChardStores

/// A row of the outbox as a message.
///
/// RabbitMQ closes the channel or the connection for some invalid messages, and the confirms of their neighbours are
/// lost. Such rows are therefore rejected here, before they are published.
struct OutboxTask: Sendable {
    /// Why a row cannot become a message.
    struct Invalid: Error, CustomStringConvertible {
        let description: String

        init(_ description: String) { self.description = description }
    }

    /// RabbitMQ's longest TTL: ten years.
    private static let maxExpirySeconds = 315_360_000.0
    /// The years 1 to 9999, which Python can represent.
    private static let validSecondsSince1970 = -62_135_596_800.0..<253_402_300_800.0
    /// The properties must fit into one frame of 128 KiB, with room for the token and the repeat header.
    private static let maxPropertiesBytes = 130_900
    /// AMQP's limit for a routing key and for the name of an exchange.
    private static let maxNameBytes = 255

    let row: OutboxRow
    /// The queue or exchange that must exist before the message is published.
    let topology: MessageTopology
    /// The task for the `task-sent` event. It is nil for messages from Python, whose apps send their own events.
    let outgoing: EncodedTask?
    /// The messages that the Python app has built for the row, if any.
    let built: AppMessages?
    private(set) var message: BrokerMessage

    /// Builds and validates the row's message.
    ///
    /// - Parameter built: What the app of `-A` has built for the row's `appCall`.
    init(_ row: OutboxRow, _ celery: Celery, built: AppMessages? = nil) throws {
        self.row = row
        self.built = built
        let ttl = try Self.timeToLive(row)
        if let built {
            message = celery.configuration.catalogue.addressed(built.messages[0])
            outgoing = nil
            topology = built.isOwnQueue ? .configured(queue: built.queue) : built.topologies[0]
        } else if let args = row.args {
            let outgoing = try celery.outgoing(try Self.call(row, args: args, ttl: ttl))
            message = outgoing.message
            topology = .configured(queue: outgoing.queue)
            self.outgoing = outgoing
        } else {
            guard let recorded = try RecordedMessage(JSONParser.parse(row.kwargs), ttl: ttl, for: celery) else {
                throw Invalid("args is NULL, but kwargs is not a message from chard_worker.outbox")
            }
            message = recorded.message
            topology = recorded.topology
            outgoing = nil
        }
        try Self.checkLimits(of: message)

        // Every relay gives a row the same token.
        let name = MessageToken.name(from: "outbox", String(row.id), row.taskID, String(row.created))
        if message.mandatory { message.request(MessageToken(name: name)) }
    }

    /// The call for the Python app to build. It is nil unless the row comes from SQL, is valid, and names a task whose
    /// message the app builds.
    static func appCall(for row: OutboxRow, _ celery: Celery) -> AppCall? {
        guard let args = row.args, let sender = celery.appSender, sender.builds(row.name) else { return nil }
        guard let call = try? call(row, args: args, ttl: try timeToLive(row)) else { return nil }
        guard let queue = try? celery.outgoing(call).queue else { return nil }
        return AppCall(call, id: call.options.id ?? row.taskID, headers: call.options.headers, queue: queue)
    }

    /// Marks the message as one that an earlier attempt or relay may have sent.
    mutating func markAsRepeat() { message.properties = TaskMessage.markedAsRepeat(message.properties) }

    func refusal(_ reason: any Error) -> OutboxTable.Refusal {
        OutboxTable.Refusal(id: row.id, label: row.label, reason: "\(reason)")
    }

    private static func checkLimits(of message: BrokerMessage) throws {
        guard message.routingKey.utf8.count <= maxNameBytes, message.exchange.utf8.count <= maxNameBytes else {
            throw Invalid("the name of the queue or exchange is longer than 255 bytes")
        }
        guard message.properties.count <= Self.maxPropertiesBytes else {
            throw Invalid("the headers are larger than 128 KiB; pass large values as arguments")
        }
    }

    private static func timeToLive(_ row: OutboxRow) throws -> Duration? {
        guard let expires = row.expires else { return nil }
        let seconds = max(0, expires - WallClock.seconds)
        guard seconds <= maxExpirySeconds else {
            throw Invalid("expires is more than ten years away, which is RabbitMQ's limit")
        }
        return .microseconds(Int64(seconds * 1e6))
    }

    private static func call(_ row: OutboxRow, args: [UInt8], ttl: Duration?) throws -> TaskCall {
        guard let args = try JSONParser.parse(args).arrayValue, let kwargs = try JSONParser.parse(row.kwargs).mapValue
        else { throw Invalid("args must be an array, and kwargs an object") }
        var options = SendOptions()
        options.headers = try JSONParser.parse(row.headers).mapValue ?? [:]
        try checkRoutingHeaders(options.headers)

        // The column `task_id` can only hold a UUID, so any other ID is in the header.
        options.id = options.headers["id"]?.stringValue ?? row.taskID
        options.queue = row.queue
        if let eta = row.eta {
            guard validSecondsSince1970.contains(eta) else { throw Invalid("eta must be between the years 1 and 9999") }
            options.eta = Timestamp(microsecondsSince1970: Int64((eta * 1e6).rounded()))
        }
        options.expires = ttl
        // 0 is the default of the column.
        if row.priority != 0 { options.priority = UInt8(clamping: row.priority) }
        return TaskCall(row.name, args: args, kwargs: kwargs, options)
    }

    private static func checkRoutingHeaders(_ headers: CeleryMap) throws {
        for name in ["CC", "BCC"] {
            guard let value = headers[name] else { continue }
            guard let routingKeys = value.arrayValue, routingKeys.allSatisfy({ $0.stringValue != nil }) else {
                throw Invalid("RabbitMQ routes by the header \(name), so it must be an array of strings")
            }
        }
    }
}

extension AppMessages {
    /// Publishes the further tasks that an overridden `apply_async` has sent. They have no row of their own.
    func publishFurtherTasks(with celery: Celery) async throws {
        guard messages.count > 1 else { return }
        try await celery.appSender?.declare(topologies, with: celery)
        try await celery.publish(Array(messages.dropFirst()))
    }
}
