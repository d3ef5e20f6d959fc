import CeleryProtocol

/// The message that represents a retry in its partition, while the retry itself waits in the partition's turn queue.
///
/// Only a delivery shows a worker that it is the partition's active consumer. Without the marker, the next owner of an
/// empty partition would never fetch the retry.
enum RetryMarker {
    private static let body = Array("chard: a retry may be waiting in this partition's turn queue".utf8)

    static func message(to partition: String) throws -> BrokerMessage {
        var properties = BasicProperties()
        properties.contentType = "text/plain"
        properties.contentEncoding = "utf-8"
        properties.deliveryMode = 2
        var marker = BrokerMessage(
            exchange: "",
            routingKey: partition,
            properties: try properties.encoded(),
            body: body
        )
        marker.cause = .task
        return marker
    }

    static func matches(_ delivery: Delivery) -> Bool {
        let range = delivery.frame.body
        return range.count == body.count && delivery.batch.bytes[range].elementsEqual(body)
    }
}
