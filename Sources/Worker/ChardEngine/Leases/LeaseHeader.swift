import CeleryProtocol
import ChardStores
import OrderedCollections

/// What a message says that was enqueued because of a lease: `x-chard-lease: <fence>/<starts>`.
struct LeaseHeader: Sendable, Hashable {
    static let name = "x-chard-lease"

    /// Of two copies that one lease has caused, that with the larger fence counts.
    var fence: Int
    /// How often the task was started.
    var starts: Int

    init(fence: Int, starts: Int) {
        self.fence = fence
        self.starts = starts
    }

    init?(_ text: String) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false).map { Int($0) }
        guard parts.count == 2, let fence = parts[0], let starts = parts[1], fence >= 0, starts >= 0 else { return nil }
        self.init(fence: fence, starts: starts)
    }

    /// Nil for a message that no lease has caused; also for a dead letter that somebody has put back into its queue.
    init?(_ message: TaskMessage) {
        let headers = message.properties.headers ?? [:]
        guard headers["x-chard-reason"] == nil, let text = headers[Self.name]?.stringValue else { return nil }
        self.init(text)
    }

    var text: String { "\(fence)/\(starts)" }
}

extension Lease.Message {
    /// The message of a run, as it came but for what must not come twice.
    init(_ run: TaskRun, _ signing: SigningSettings?) throws {
        let (delivery, bytes) = (run.delivery, run.delivery.batch.bytes)
        var properties = try BasicProperties(decoding: bytes, range: delivery.frame.properties).forTheSameQueue
        properties.headers?[LeaseHeader.name] = nil
        // It has begun in time; where it goes on later, it must not expire.
        properties.expiration = nil
        if properties.headers?["expires"] != nil { properties.headers?["expires"] = .null }
        var message = BrokerMessage(
            exchange: "",
            routingKey: delivery.lane.queue.name,
            properties: try properties.encoded(),
            body: Array(bytes[delivery.frame.body])
        )
        try signing?.signHeaders(of: &message)
        self.init(properties: message.properties, body: message.body)
    }

    /// The message for its queue again, marked as a repeat.
    func publication(queue: String, _ header: LeaseHeader) throws -> TaskPublication {
        var properties = try BasicProperties(decoding: self.properties)
        var headers = properties.headers ?? [:]
        TaskMessage.markAsRedelivered(&headers)
        headers[LeaseHeader.name] = .string(header.text)
        properties.headers = headers
        properties.deliveryMode = 2
        return TaskPublication(exchange: "", routingKey: queue, properties: try properties.encoded(), body: body)
    }
}
