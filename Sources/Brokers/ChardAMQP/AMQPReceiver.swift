import CChardRabbitMQ

/// Puts frames together into deliveries and events, and keeps what is only half there.
///
/// The content of a channel's method follows it (AMQP 0-9-1 §4.2.6), but frames of other channels may come in between.
/// RabbitMQ writes a message in one piece, so the message in work grows at the end of the arena without a copy; when
/// another one begins before it is whole, it is set aside.
struct AMQPReceiver {
    private struct Message {
        enum Kind {
            case delivery(redelivered: Bool, tag: UInt64, consumer: UInt16)
            /// The reply's text stands between the routing key and the properties.
            case returned(code: Int)
        }

        var kind: Kind
        var channel: UInt16
        var start: Int
        var exchange: Range<Int>
        var routingKey: Range<Int>
        var properties: Range<Int>?
        var missing: UInt64 = 0
    }

    private struct Aside {
        var message: Message
        var bytes: [UInt8]
    }

    private var arena: [UInt8] = []
    private var deliveries: [BrokerDelivery] = []
    private var events: [AMQPEvent] = []
    private var current: Message?
    private var aside: [UInt16: Aside] = [:]

    /// Whether there is as much as is to be handed out at once.
    func holds(_ count: Int, bytes: Int) -> Bool { deliveries.count >= count || arena.count >= bytes }

    mutating func append(_ event: AMQPEvent) { events.append(event) }

    mutating func deliver(_ method: amqp_basic_deliver_t, channel: UInt16) {
        let tag = method.consumer_tag
        let consumer = NumberedConsumer.number(in: UnsafeRawBufferPointer(start: tag.bytes, count: tag.bytes == nil ? 0 : tag.len))
        begin(
            .delivery(redelivered: method.redelivered != 0, tag: method.delivery_tag, consumer: consumer),
            exchange: method.exchange,
            routingKey: method.routing_key,
            channel: channel
        )
    }

    mutating func got(_ method: amqp_basic_get_ok_t, channel: UInt16) {
        begin(
            .delivery(redelivered: method.redelivered != 0, tag: method.delivery_tag, consumer: 0),
            exchange: method.exchange,
            routingKey: method.routing_key,
            channel: channel
        )
    }

    mutating func returned(_ method: amqp_basic_return_t, channel: UInt16) {
        begin(
            .returned(code: Int(method.reply_code)),
            exchange: method.exchange,
            routingKey: method.routing_key,
            channel: channel
        )
        _ = append(method.reply_text)
    }

    mutating func header(_ raw: amqp_bytes_t, bodySize: UInt64, channel: UInt16) {
        resume(channel)
        guard current?.channel == channel else { return }
        let properties = append(raw)
        current?.properties = properties
        current?.missing = bodySize
        if bodySize == 0 { finish() }
    }

    mutating func body(_ fragment: amqp_bytes_t, channel: UInt16) {
        resume(channel)
        guard let message = current, message.channel == channel, message.properties != nil else { return }
        _ = append(fragment)
        current?.missing = message.missing - min(message.missing, UInt64(fragment.len))
        if current?.missing == 0 { finish() }
    }

    /// Forgets a message whose channel was closed before it was whole.
    mutating func forget(channel: UInt16) {
        aside[channel] = nil
        if let message = current, message.channel == channel {
            arena.removeSubrange(message.start...)
            current = nil
        }
    }

    /// Hands out all that is whole; what is not stays.
    mutating func take() -> (batch: DeliveryBatch?, events: [AMQPEvent]) {
        defer { events = [] }
        // A large message that takes many reads goes on growing where it is.
        guard !deliveries.isEmpty else { return (nil, events) }
        if current != nil { setAside() }
        defer {
            // The next batch is probably about as large as this one.
            arena = Array(minimumCapacity: min(arena.count + arena.count / 4, 1 << 18))
            deliveries = Array(minimumCapacity: min(deliveries.count + 8, 512))
        }
        return (DeliveryBatch(bytes: arena, deliveries: deliveries), events)
    }

    /// Hands out the deliveries; what else the broker said stays.
    mutating func takeDeliveries() -> DeliveryBatch? {
        let said = events
        defer { events = said }
        return take().batch
    }

    var hasEvents: Bool { !events.isEmpty }

    /// For a call that waits on one channel. It gets all events, but the others stay, because a publisher on this connection
    /// would wait for ever for its confirms.
    mutating func takeEvents(of channel: UInt16) -> [AMQPEvent] {
        defer { events.removeAll { $0.isReply(on: channel) } }
        return events
    }

    private mutating func begin(
        _ kind: Message.Kind,
        exchange: amqp_bytes_t,
        routingKey: amqp_bytes_t,
        channel: UInt16
    ) {
        if current != nil { setAside() }
        let start = arena.count
        let exchange = append(exchange)
        let routingKey = append(routingKey)
        current = Message(kind: kind, channel: channel, start: start, exchange: exchange, routingKey: routingKey)
    }

    /// Takes the unfinished message out of the arena, so that another can be read or a batch handed out.
    private mutating func setAside() {
        guard let message = current else { return }
        aside[message.channel] = Aside(message: message, bytes: Array(arena[message.start...]))
        arena.removeSubrange(message.start...)
        current = nil
    }

    /// Brings a message that was set aside back to the end of the arena.
    private mutating func resume(_ channel: UInt16) {
        guard current?.channel != channel, !aside.isEmpty, let waiting = aside.removeValue(forKey: channel) else {
            return
        }
        if current != nil { setAside() }
        let shift = arena.count - waiting.message.start
        arena.append(contentsOf: waiting.bytes)
        var message = waiting.message
        message.start += shift
        message.exchange = message.exchange.shifted(by: shift)
        message.routingKey = message.routingKey.shifted(by: shift)
        message.properties = message.properties?.shifted(by: shift)
        current = message
    }

    private mutating func finish() {
        guard let message = current, let properties = message.properties else { return }
        current = nil
        switch message.kind {
        case .delivery(let redelivered, let tag, let consumer):
            var delivery = BrokerDelivery(
                channel: message.channel,
                redelivered: redelivered,
                deliveryTag: tag,
                exchange: message.exchange,
                routingKey: message.routingKey,
                properties: properties,
                body: properties.upperBound..<arena.count
            )
            delivery.consumer = consumer
            deliveries.append(delivery)
        case .returned(let code):
            let text = arena[message.routingKey.upperBound..<properties.lowerBound]
            events.append(
                .returned(
                    AMQPReturn(
                        channel: message.channel,
                        replyCode: code,
                        replyText: String(decoding: text, as: UTF8.self),
                        exchange: String(decoding: arena[message.exchange], as: UTF8.self),
                        routingKey: String(decoding: arena[message.routingKey], as: UTF8.self),
                        properties: Array(arena[properties])
                    )
                )
            )
            arena.removeSubrange(message.start...)
        }
    }

    private mutating func append(_ bytes: amqp_bytes_t) -> Range<Int> {
        let start = arena.count
        guard bytes.len > 0, let first = bytes.bytes else { return start..<start }
        // A raw buffer would be copied byte by byte.
        arena.append(contentsOf: UnsafeBufferPointer(start: first.assumingMemoryBound(to: UInt8.self), count: bytes.len))
        return start..<arena.count
    }
}

extension Array {
    fileprivate init(minimumCapacity: Int) {
        self.init()
        reserveCapacity(minimumCapacity)
    }
}

extension Range<Int> {
    fileprivate func shifted(by distance: Int) -> Range<Int> { (lowerBound + distance)..<(upperBound + distance) }
}
