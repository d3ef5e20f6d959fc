import Glibc

/// The socket to its parent that a child process inherits.
package enum InheritedSocket {
    package static let descriptor: Int32 = 3

    /// Reads one frame of a known size and nothing after it, before the socket is set up. Nil if the parent is gone.
    package static func firstFrame(of size: Int, from descriptor: Int32) -> [UInt8]? {
        guard (0...(16 << 20)).contains(size) else { return nil }
        let header = MemoryLayout<UInt32>.size
        var bytes = [UInt8](repeating: 0, count: header + size)
        var filled = 0
        while filled < bytes.count {
            let count = bytes[filled...].withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return nil }
            filled += count
        }
        return Array(bytes[header...])
    }
}
