import Foundation
import Glibc
import Synchronization

/// A TCP proxy on loopback that holds back requests or replies, and cuts its connections.
final class FaultyLink: Sendable {
    enum Direction { case requests, replies }

    private final class Pair: Sendable {
        let sockets: [Int32]
        let held = Mutex<Direction?>(nil)
        let isHolding = Atomic(false)

        init(_ sockets: [Int32]) { self.sockets = sockets }

        deinit { for socket in sockets { close(socket) } }
    }

    private struct State {
        var pairs: [Pair] = []
        var refuses = false
    }

    let port: Int
    private let listener: Int32
    private let state = Mutex(State())

    init(to target: Int) {
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        var bound = sockaddr_in()
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        _ = Self.withAddress(0) { bind(listener, $0, $1) }
        listen(listener, 16)
        withUnsafeMutableBytes(of: &bound) {
            _ = getsockname(listener, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), &size)
        }
        self.listener = listener
        port = Int(UInt16(bigEndian: bound.sin_port))
        Thread.detachNewThread { [self] in
            while case let client = accept(listener, nil, nil), client >= 0 { serve(client, target) }
            close(listener)
        }
    }

    /// For the connections that are open now. Nil lets everything pass again.
    func hold(_ direction: Direction?) {
        for pair in state.withLock({ $0.pairs }) { pair.held.withLock { $0 = direction } }
    }

    /// Whether any data has been held back.
    var isHolding: Bool { state.withLock { $0.pairs.contains { $0.isHolding.load(ordering: .relaxed) } } }

    /// Drops what was held back.
    func cut(refusingMore: Bool = false) {
        let pairs = state.withLock { exchange(&$0, with: State(refuses: refusingMore)).pairs }
        for pair in pairs {
            for socket in pair.sockets { shutdown(socket, Int32(SHUT_RDWR)) }
            pair.held.withLock { $0 = nil }
        }
    }

    func stop() {
        shutdown(listener, Int32(SHUT_RDWR))
        cut(refusingMore: true)
    }

    private func serve(_ client: Int32, _ target: Int) {
        let pair = Pair([client, socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)])
        let isAccepted = state.withLock { state in
            if !state.refuses { state.pairs.append(pair) }
            return !state.refuses
        }
        guard isAccepted, Self.withAddress(target, { connect(pair.sockets[1], $0, $1) }) == 0 else { return }
        for (direction, from) in [(Direction.requests, 0), (.replies, 1)] {
            Thread.detachNewThread {
                var buffer = [UInt8](repeating: 0, count: 65_536)
                while case let count = read(pair.sockets[from], &buffer, 65_536), count > 0 {
                    while pair.held.withLock({ $0 }) == direction {
                        pair.isHolding.store(true, ordering: .relaxed)
                        usleep(2000)
                    }
                    guard send(pair.sockets[1 - from], buffer, count, Int32(MSG_NOSIGNAL)) == count else { break }
                }
                shutdown(pair.sockets[1 - from], Int32(SHUT_WR))
            }
        }
    }

    private static func withAddress(_ port: Int, _ call: (UnsafePointer<sockaddr>, socklen_t) -> Int32) -> Int32 {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(port).bigEndian
        address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
        return withUnsafePointer(to: address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { call($0, socklen_t(MemoryLayout<sockaddr_in>.size)) }
        }
    }
}
