import ChardSystemCalls
import Glibc
import Synchronization

/// A second socket to a ``Fork``, for rare messages that must not wait behind those on the first. No call blocks.
package final class SideSocket: Sendable {
    private static let readBufferSize = 1 << 14
    private static let maxReceivedBytes = 1 << 20

    private let ownEnd: Int32
    /// The fork's end, until it has been passed on.
    private let childEnd: Mutex<Int32>

    /// Returns nil if there are no descriptors left.
    package init?() {
        guard let (ownEnd, childEnd) = Descriptors.socketPair() else { return nil }
        Descriptors.setNonblocking(ownEnd)
        self.ownEnd = ownEnd
        self.childEnd = Mutex(childEnd)
    }

    deinit {
        Descriptors.close(ownEnd)
        childEnd.withLock { Descriptors.close($0) }
    }

    /// Sends the fork's end over its first socket, with one byte.
    func pass(over socket: Int32) {
        let descriptor = childEnd.withLock { exchange(&$0, with: -1) }
        let byte: [UInt8] = [0]
        _ = chard_send_descriptor(socket, byte, byte.count, descriptor)
        Descriptors.close(descriptor)
    }

    /// Sends a few bytes. Returns false if the socket is full or closed.
    package func send(_ bytes: [UInt8]) -> Bool {
        Descriptors.send(bytes[...], to: ownEnd, waits: false) == bytes.count
    }

    /// Returns the bytes that have arrived, up to about a megabyte.
    package func receive() -> [UInt8] {
        var received: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: Self.readBufferSize)
        while received.count < Self.maxReceivedBytes, case .bytes(let count) = Descriptors.read(ownEnd, into: &buffer) {
            received += buffer[..<count]
        }
        return received
    }
}
