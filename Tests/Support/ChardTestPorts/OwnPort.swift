import Glibc

/// Ports of loopback for servers that a test kills and starts again: nobody else takes one in between.
public enum OwnPort {
    /// A port that belongs to this process until it ends. All tests choose so, those in Python too (support/ports.py):
    /// above the ports of `scripts/services`, below those that the kernel gives to outgoing connections.
    public static func take() -> Int {
        while true {
            let port = Int.random(in: 30_000..<32_768)
            if claim(port), isFree(port) { return port }
        }
    }

    /// By an abstract socket's name, which the kernel gives to one process alone and takes back when that ends.
    private static func claim(_ port: Int) -> Bool {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let name = Array("\0chard-port-\(port)".utf8)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
        let size = MemoryLayout<sockaddr_un>.offset(of: \.sun_path)! + name.count
        return hold(AF_UNIX, &address, size) != nil
    }

    private static func isFree(_ port: Int) -> Bool {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = in_port_t(port).bigEndian
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        guard let socket = hold(AF_INET, &address, MemoryLayout<sockaddr_in>.size) else { return false }
        defer { close(socket) }
        return listen(socket, 1) == 0
    }

    /// A socket with the address, unless somebody else has it.
    private static func hold<Address>(_ family: Int32, _ address: inout Address, _ size: Int) -> Int32? {
        let socket = Glibc.socket(family, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        // What a server that has ended leaves behind is no server.
        var yes: Int32 = 1
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
        let isHeld = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(socket, $0, socklen_t(size)) == 0 }
        }
        if isHeld { return socket }
        close(socket)
        return nil
    }
}
