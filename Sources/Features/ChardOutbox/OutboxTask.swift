import CeleryWorker
import ChardIO
import ChardStores

/// A row of the outbox as a message.
///
/// RabbitMQ closes the channel or the connection for some invalid messages, and the confirms of their neighbours are lost.
/// Such rows are therefore rejected here, before they are published.
struct OutboxTask: Sendable {
    struct Invalid: Error, CustomStringConvertible {
        let description: String

        init(_ description: String) { self.description = description }
    }

    /// RabbitMQ's longest TTL: ten years.
    private static let longestExpiry = 315_360_000.0
    /// The years 1 to 9999, which Python can represent.
    private static let validTimes = -62_135_596_800.0..<253_402_300_800.0
    /// The properties must fit into one frame of 128 KiB, with room for the token and the repeat header.
    private static let largestProperties = 130_900

    let row: OutboxRow
    let topology: MessageTopology
    /// For the `task-sent` event. Python apps put their own events into the outbox.
    let outgoing: EncodedTask?
    let built: AppMessages?
    private(set) var message: BrokerMessage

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
        guard message.routingKey.utf8.count < 256, message.exchange.utf8.count < 256 else {
            throw Invalid("the name of the queue or exchange is longer than 255 bytes")
        }
        guard message.properties.count <= Self.largestProperties else {
            throw Invalid("the headers are larger than 128 KiB; pass large values as arguments")
        }
        // Every relay gives a row the same token.
        let name = MessageToken.name(from: "outbox", String(row.id), row.taskID, String(row.created))
        if message.mandatory { message.request(MessageToken(name: name)) }
    }

    /// Nil unless the row comes from SQL, is valid, and names a task whose message the app builds.
    static func appCall(for row: OutboxRow, _ celery: Celery) -> AppCall? {
        guard let args = row.args, celery.appSender?.builds(row.name) == true,
            let call = try? call(row, args: args, ttl: try timeToLive(row)),
            let queue = try? celery.outgoing(call).queue
        else { return nil }
        return AppCall(call, id: call.options.id ?? row.taskID, headers: call.options.headers, queue: queue)
    }

    /// An earlier attempt or relay may have sent it.
    mutating func markAsRepeat() { message.properties = TaskMessage.markedAsRepeat(message.properties) }

    func refusal(_ reason: any Error) -> OutboxTable.Refusal {
        .init(id: row.id, label: row.label, reason: "\(reason)")
    }

    private static func timeToLive(_ row: OutboxRow) throws -> Duration? {
        guard let expires = row.expires else { return nil }
        let seconds = max(0, expires - WallClock.seconds)
        guard seconds <= longestExpiry else {
            throw Invalid("expires is more than ten years away, which is RabbitMQ's limit")
        }
        return .microseconds(Int64(seconds * 1e6))
    }

    private static func call(_ row: OutboxRow, args: [UInt8], ttl: Duration?) throws -> TaskCall {
        guard let args = try JSONParser.parse(args).arrayValue, let kwargs = try JSONParser.parse(row.kwargs).mapValue
        else { throw Invalid("args must be an array, and kwargs an object") }
        var options = SendOptions()
        options.headers = try JSONParser.parse(row.headers).mapValue ?? [:]
        for name in ["CC", "BCC"] {
            guard let keys = options.headers[name], keys.arrayValue?.allSatisfy({ $0.stringValue != nil }) != true
            else { continue }
            throw Invalid("RabbitMQ routes by the header \(name), so it must be an array of strings")
        }
        // The column task_id can only hold a UUID.
        options.id = options.headers["id"]?.stringValue ?? row.taskID
        options.queue = row.queue
        if let eta = row.eta {
            guard validTimes.contains(eta) else { throw Invalid("eta must be between the years 1 and 9999") }
            options.eta = Timestamp(microsecondsSince1970: Int64((eta * 1e6).rounded()))
        }
        options.expires = ttl
        // 0 is the default of the column.
        if row.priority != 0 { options.priority = UInt8(clamping: row.priority) }
        return TaskCall(row.name, args: args, kwargs: kwargs, options)
    }
}

extension AppMessages {
    /// An overridden `apply_async` may send further tasks, which have no row.
    func publishFurtherTasks(with celery: Celery) async throws {
        guard messages.count > 1 else { return }
        try await celery.appSender?.declare(topologies, with: celery)
        try await celery.publish(Array(messages.dropFirst()))
    }
}
