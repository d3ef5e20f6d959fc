import CChardRabbitMQ
import ChardIO

/// Messages that wait to be sent together, as the frames of AMQP 0-9-1 §4.2: `basic.publish`, a content header, the body.
///
/// librabbitmq sends each of a message's frames with a system call of its own, and for a small message those calls cost more
/// than everything else.
struct AMQPPublishes {
    /// Larger bodies are not worth a copy.
    private static let largestBody = 65_536
    /// Type, channel and size in front of a frame's payload, the end behind it.
    private static let around = 8

    private(set) var bytes: [UInt8] = []
    /// When the first of them must have been written.
    private(set) var deadline = MonotonicTime.distantFuture

    /// Takes a message in, unless it is too large for that; its properties must be well formed.
    mutating func append(
        _ message: BrokerMessage,
        channel: UInt16,
        frameMax: Int,
        until deadline: MonotonicTime
    ) -> Bool {
        let headerSize = 12 + max(2, message.properties.count)
        guard message.exchange.utf8.count < 256, message.routingKey.utf8.count < 256,
            message.body.count <= Self.largestBody, headerSize + Self.around <= frameMax
        else { return false }
        self.deadline = min(self.deadline, deadline)

        let method = begin(AMQP_FRAME_METHOD, channel)
        bytes.append(bigEndian: UInt32(AMQP_BASIC_PUBLISH_METHOD))
        bytes.append(bigEndian: UInt16(0))  // reserved
        append(short: message.exchange)
        append(short: message.routingKey)
        bytes.append(message.mandatory ? 1 : 0)
        end(method)

        let header = begin(AMQP_FRAME_HEADER, channel)
        bytes.append(bigEndian: UInt16(AMQP_BASIC_CLASS))
        bytes.append(bigEndian: UInt16(0))  // weight, unused
        bytes.append(bigEndian: UInt64(message.body.count))
        if message.properties.isEmpty {
            bytes.append(bigEndian: UInt16(0))  // none is set
        } else {
            bytes.append(contentsOf: message.properties)
        }
        end(header)

        let room = frameMax - Self.around
        for start in stride(from: 0, to: message.body.count, by: room) {
            let body = begin(AMQP_FRAME_BODY, channel)
            bytes.append(contentsOf: message.body[start..<min(start + room, message.body.count)])
            end(body)
        }
        return true
    }

    mutating func removeAll() {
        bytes.removeAll(keepingCapacity: true)
        deadline = .distantFuture
    }

    /// Returns where the payload begins.
    private mutating func begin(_ type: Int32, _ channel: UInt16) -> Int {
        bytes.append(UInt8(type))
        bytes.append(bigEndian: channel)
        bytes.append(bigEndian: UInt32(0))
        return bytes.count
    }

    private mutating func end(_ start: Int) {
        let size = UInt32(bytes.count - start)
        for place in 0..<4 { bytes[start - 4 + place] = UInt8(truncatingIfNeeded: size >> UInt32(24 - 8 * place)) }
        bytes.append(UInt8(AMQP_FRAME_END))
    }

    private mutating func append(short text: String) {
        bytes.append(UInt8(text.utf8.count))
        bytes.append(contentsOf: text.utf8)
    }
}

extension AMQPConnection {
    /// Notes a message; it goes out with the next `flushPublishes`.
    ///
    /// - Parameter deadline: When it must have been written.
    /// - Returns: False when it must go by `publish`.
    func note(_ message: BrokerMessage, channel: UInt16, until deadline: MonotonicTime) -> Bool {
        // The broker would end the connection for malformed properties, and all others on it would be sent again.
        guard isWellFormed(message.properties) else { return false }
        return publishes.append(message, channel: channel, frameMax: frameMax, until: deadline)
    }

    /// Sends the messages noted so far.
    func flushPublishes() throws(AMQPError) {
        guard !publishes.bytes.isEmpty else { return }
        defer { publishes.removeAll() }
        guard try sendDirectly(publishes.bytes, until: publishes.deadline, "publishing") else {
            throw .unwritten(bytes: publishes.bytes.count)
        }
    }
}

extension AMQPError {
    static func unwritten(bytes: Int) -> AMQPError {
        AMQPError(
            .timedOut,
            attempt: "publishing \(bytes) bytes",
            reason: "the broker did not accept all the data in time; it may be low on memory or disk space"
        )
    }
}
