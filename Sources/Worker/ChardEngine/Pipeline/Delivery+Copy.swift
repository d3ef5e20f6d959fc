import CeleryProtocol
import OrderedCollections

extension Delivery {
    /// The message as it came, to be delivered once more, with more headers.
    ///
    /// - Parameter mayExpire: Whether the broker may drop it when its time is over; else its worker does, and tells the sender.
    package func copy(
        at site: WorkerSite,
        adding headers: CeleryMap = [:],
        mayExpire: Bool = true
    ) throws -> TaskPublication {
        var properties = try BasicProperties(decoding: batch.bytes, range: frame.properties).forTheSameQueue
        var headers = headers
        if frame.redelivered {
            var own = properties.headers ?? [:]
            TaskMessage.markAsRedelivered(&own)
            properties.headers = own
        }
        // A Python task sees its exchange and routing key, and its retries use them.
        if lane.hasPythonTasks, let route = PythonMessage.originalRoute(of: self) {
            headers[PythonMessage.routeHeader] = [.string(route.exchange), .string(route.routingKey)]
        }
        if !headers.isEmpty { properties.headers = (properties.headers ?? [:]).merging(headers) { $1 } }
        if !mayExpire { properties.expiration = nil }
        var copy = BrokerMessage(
            exchange: "",
            routingKey: lane.queue.name,
            properties: try properties.encoded(),
            body: Array(batch.bytes[frame.body])
        )
        try site.envelopes?.signing?.renewHeaders(of: &copy, route: (exchange, routingKey))
        return TaskPublication(copy)
    }
}
