import CChardRabbitMQ
import ChardIO

/// A buffer of encoded messages that are written to the socket together.
///
/// Each message consists of a `basic.publish` frame, a content header frame and body frames (AMQP 0-9-1, 4.2).
/// librabbitmq makes one system call for each frame, and those calls are the largest cost of a small message.
struct AMQPPublishes {
    /// The largest body that is buffered. Copying a larger one costs more than the system calls that it saves.
    private static let maxBodySize = 65_536
    /// The bytes around a frame's payload: the type, the channel and the size before it, and the end marker after it.
    private static let frameOverhead = 8

    private(set) var bytes: [UInt8] = []
    /// The earliest deadline of the buffered messages.
    private(set) var deadline = MonotonicTime.distantFuture

    /// Encodes a message into the buffer. Its properties must be well formed.
    ///
    /// - Returns: False if the message is too large to be buffered.
    mutating func append(
        _ message: BrokerMessage,
        channel: UInt16,
        frameMax: Int,
        until deadline: MonotonicTime
    ) -> Bool {
        // The class, the weight and the body size take 12 bytes, and the property flags at least 2.
        let headerSize = 12 + max(2, message.properties.count)
        guard message.exchange.utf8.count < 256, message.routingKey.utf8.count < 256,
            message.body.count <= Self.maxBodySize, headerSize + Self.frameOverhead <= frameMax
        else { return false }
        self.deadline = min(self.deadline, deadline)

        let method = beginFrame(AMQP_FRAME_METHOD, channel: channel)
        bytes.append(bigEndian: UInt32(AMQP_BASIC_PUBLISH_METHOD))
        bytes.append(bigEndian: UInt16(0))  // reserved
        append(shortString: message.exchange)
        append(shortString: message.routingKey)
        bytes.append(message.mandatory ? 1 : 0)
        endFrame(payloadStart: method)

        let header = beginFrame(AMQP_FRAME_HEADER, channel: channel)
        bytes.append(bigEndian: UInt16(AMQP_BASIC_CLASS))
        bytes.append(bigEndian: UInt16(0))  // weight, unused
        bytes.append(bigEndian: UInt64(message.body.count))
        if message.properties.isEmpty {
            bytes.append(bigEndian: UInt16(0))  // no property flags
        } else {
            bytes.append(contentsOf: message.properties)
        }
        endFrame(payloadStart: header)

        let maxPayloadSize = frameMax - Self.frameOverhead
        for start in stride(from: 0, to: message.body.count, by: maxPayloadSize) {
            let body = beginFrame(AMQP_FRAME_BODY, channel: channel)
            bytes.append(contentsOf: message.body[start..<min(start + maxPayloadSize, message.body.count)])
            endFrame(payloadStart: body)
        }
        return true
    }

    mutating func removeAll() {
        bytes.removeAll(keepingCapacity: true)
        deadline = .distantFuture
    }

    /// Writes a frame's header with a placeholder for the size, and returns the offset of the payload.
    private mutating func beginFrame(_ type: Int32, channel: UInt16) -> Int {
        bytes.append(UInt8(type))
        bytes.append(bigEndian: channel)
        bytes.append(bigEndian: UInt32(0))
        return bytes.count
    }

    /// Fills in the frame's size, and writes the end marker.
    private mutating func endFrame(payloadStart: Int) {
        let size = UInt32(bytes.count - payloadStart)
        for index in 0..<4 {
            bytes[payloadStart - 4 + index] = UInt8(truncatingIfNeeded: size >> UInt32(24 - 8 * index))
        }
        bytes.append(UInt8(AMQP_FRAME_END))
    }

    private mutating func append(shortString text: String) {
        bytes.append(UInt8(text.utf8.count))
        bytes.append(contentsOf: text.utf8)
    }
}

extension AMQPConnection {
    /// Buffers a message until the next `flushPublishes`.
    ///
    /// - Parameter deadline: The time by which the message must have been written.
    /// - Returns: False if the message cannot be buffered, and must be sent with `publish`.
    func note(_ message: BrokerMessage, channel: UInt16, until deadline: MonotonicTime) -> Bool {
        // Malformed properties make the broker close the connection, and all unconfirmed messages would be resent.
        guard isWellFormed(message.properties) else { return false }
        return publishes.append(message, channel: channel, frameMax: frameMax, until: deadline)
    }

    /// Writes the buffered messages to the socket.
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
