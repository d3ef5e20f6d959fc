extension ParentSocket {
    /// Reads one frame of a known size and nothing after it, before the socket is set up. Nil if the parent is gone.
    package static func firstFrame(of size: Int, from descriptor: Int32) -> [UInt8]? {
        guard (0...(16 << 20)).contains(size), let header = FrameReader.frame([])?.count else { return nil }
        var bytes: [UInt8] = []
        while bytes.count < header + size {
            var buffer = [UInt8](repeating: 0, count: min(1 << 16, header + size - bytes.count))
            guard case .bytes(let count) = Descriptors.read(descriptor, into: &buffer) else { return nil }
            bytes += buffer[..<count]
        }
        return Array(bytes[header...])
    }
}
