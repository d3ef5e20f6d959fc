import CChardRabbitMQ
import CChardReactor
import ChardIO
import Glibc

extension AMQPConnection {
    /// Writes frames that Chard has encoded itself to the socket, bypassing librabbitmq.
    ///
    /// librabbitmq buffers no output between calls, so these frames can go between the library's frames. A frame must
    /// not be split, so this method waits while the socket is full.
    ///
    /// - Parameters:
    ///   - bytes: Complete frames.
    ///   - deadline: How long to wait for a full socket. It is evaluated again for each wait.
    ///   - attempt: Describes the operation in an error.
    /// - Returns: False if the broker did not read all bytes in time. The caller must then drop the connection.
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
                let remaining = deadline().nanoseconds(since: .now)
                guard remaining > 0, chard_poll(&descriptors, 1, remaining) != 0 else { return false }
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
    /// Appends an integer in network byte order.
    @inline(__always)
    mutating func append<Number: FixedWidthInteger>(bigEndian number: Number) {
        for shift in stride(from: Number.bitWidth - 8, through: 0, by: -8) {
            append(UInt8(truncatingIfNeeded: number >> Number(shift)))
        }
    }
}
