import CChardRabbitMQ
import CChardReactor
import ChardIO
import Glibc

extension AMQPConnection {
    /// Sends frames of our own.
    ///
    /// librabbitmq keeps no output of its own between calls, so they may go between its frames. A frame must not be cut in two, so
    /// a full socket is waited for.
    ///
    /// - Parameter deadline: Until when it is waited for; asked for each time.
    /// - Returns: False when the broker has not taken all of them in time; the connection is to be given up then.
    func sendDirectly(
        _ bytes: [UInt8],
        until deadline: @autoclosure () -> MonotonicTime,
        _ attempt: @autoclosure () -> String
    ) throws(AMQPError) -> Bool {
        if let closeReason { throw closeReason }
        // librabbitmq closes the socket by itself when heartbeats stop, and another file may then get its number.
        if !isOpen || amqp_get_sockfd(state) < 0 {
            throw AMQPError(.connectionLost(0), attempt: "\(attempt()) at \(url)", reason: "the connection is closed")
        }
        var sent = 0
        while sent < bytes.count {
            let count = bytes.withUnsafeBytes { buffer in
                let start = buffer.baseAddress! + sent
                let count = buffer.count - sent
                return tlsWriter?.send(start, count) ?? Glibc.send(descriptor, start, count, Int32(MSG_NOSIGNAL))
            }
            if count > 0 {
                sent += count
            } else if errno == EAGAIN {
                var descriptors = [pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)]
                let left = deadline().nanoseconds(since: .now)
                guard left > 0, chard_poll(&descriptors, 1, left) != 0 else { return false }
            } else if errno != EINTR {
                throw AMQPError(
                    .connectionLost(0),
                    attempt: "\(attempt()) at \(url)",
                    reason: String(cString: strerror(errno))
                )
            }
        }
        return true
    }
}

extension [UInt8] {
    /// As AMQP writes numbers.
    @inline(__always)
    mutating func append<Number: FixedWidthInteger>(bigEndian number: Number) {
        for shift in stride(from: Number.bitWidth - 8, through: 0, by: -8) {
            append(UInt8(truncatingIfNeeded: number >> Number(shift)))
        }
    }
}
