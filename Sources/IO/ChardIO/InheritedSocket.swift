import Glibc

/// The socket to its parent that a child process inherits.
package enum InheritedSocket {
    package static let descriptor: Int32 = 3

    private static let maxFrameSize = 16 << 20

    /// Reads one frame of a known size and nothing after it, before the socket is set up.
    ///
    /// - Returns: The frame's payload, or nil if the parent is gone.
    package static func firstFrame(of size: Int, from descriptor: Int32) -> [UInt8]? {
        guard (0...maxFrameSize).contains(size) else { return nil }
        let headerSize = MemoryLayout<UInt32>.size
        var bytes = [UInt8](repeating: 0, count: headerSize + size)
        var filled = 0
        while filled < bytes.count {
            let count = bytes[filled...].withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return nil }
            filled += count
        }
        return Array(bytes[headerSize...])
    }
}
