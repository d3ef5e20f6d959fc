import CeleryProtocol

/// A message in the form that is passed to Python: its encoded properties, its body and its route.
package struct PythonMessage: Sendable {
    let bytes: [UInt8]
    let properties: Range<Int>
    private let bodyRange: Range<Int>
    let info: DeliveryInfo

    package init(_ message: RawMessage, _ info: DeliveryInfo) {
        bytes = message.bytes
        properties = message.properties
        bodyRange = message.body
        self.info = info
    }

    /// The header that keeps the original exchange and routing key when Chard republishes a message. Python removes it.
    static let routeHeader = "chard-route"

    /// The route on which the sender published a message. Nil if the message came through the default exchange, or
    /// through one of the delay exchanges.
    static func originalRoute(of delivery: Delivery) -> DeliveryInfo? {
        let info = delivery.info
        let isInternal = info.exchange.hasPrefix("chard.") || info.exchange.hasPrefix("celery_delayed_")
        return info.exchange.isEmpty || isInternal ? nil : info
    }

    /// Prepares a delivery for Python.
    ///
    /// - Parameter message: The decoded message, with its envelopes opened. Nil if it could not be decoded.
    init(_ delivery: Delivery, _ message: TaskMessage?) {
        let direct = DeliveryInfo(
            exchange: "",
            routingKey: delivery.lane.queue.name,
            redelivered: delivery.frame.redelivered
        )
        let info = Self.originalRoute(of: delivery) ?? direct
        var frame = delivery.frame
        // Python's `auth` serializer would unpickle whatever the unsigned content type inside the envelope names.
        if message == nil, RawMessage(frame, in: delivery.batch.bytes).looksSigned { frame.body = 0..<0 }
        self.init(message.map { RawMessage($0) } ?? RawMessage(frame, in: delivery.batch.bytes), info)
    }

    var body: ArraySlice<UInt8> { bytes[bodyRange] }

    func writeJSON(into json: inout [UInt8]) { MessageJSON.write(properties: properties, in: bytes, info, into: &json) }
}
