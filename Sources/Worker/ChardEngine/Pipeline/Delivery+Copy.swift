import CeleryProtocol
import OrderedCollections

extension Delivery {
    /// A copy of the message for its own queue, with more headers.
    ///
    /// - Parameter mayExpire: Whether the broker may drop it when it expires. Otherwise a worker does, and notifies the sender.
    package func copy(
        at context: WorkerContext,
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
        try context.envelopes?.signing?.renewHeaders(of: &copy, route: (exchange, routingKey))
        return TaskPublication(copy)
    }
}
