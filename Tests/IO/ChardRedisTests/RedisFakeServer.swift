import ChardTestPrograms
import Foundation
import Testing

@testable import ChardRedis

/// Something that is no Redis: it answers the login with PONG, waits for one more command, and then says what it was told to.
enum RedisFakeServer {
    static let isMissing = !FileManager.default.isExecutableFile(atPath: "/usr/bin/python3")
    static let reason: Comment = "python3 is not installed"

    private static let program = """
        import socket, sys
        answer, step = sys.stdin.buffer.read(), int(sys.argv[1])
        listener = socket.create_server(("127.0.0.1", 0))
        print(listener.getsockname()[1], flush=True)
        while True:
            peer = listener.accept()[0]
            peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                peer.recv(65536)
                peer.sendall(b"+PONG\\r\\n")
                if not peer.recv(65536): continue
                for start in range(0, len(answer), step): peer.sendall(answer[start:start + step])
                while peer.recv(65536): pass
            except OSError: pass
            peer.close()
        """

    /// Runs `body` with such a server.
    ///
    /// - Parameters:
    ///   - answer: What it says.
    ///   - step: How many bytes it sends at a time.
    static func run<Result>(
        saying answer: [UInt8],
        step: Int = 1 << 20,
        _ body: (RedisURL) async throws -> Result
    ) async throws -> Result {
        let process = TestProcess("/usr/bin/python3", ["-c", program, "\(step)"], input: answer)
        defer { process.end() }
        let line = try process.firstLine()
        let port = try #require(Int(line.filter(\.isNumber)))
        return try await body(RedisURL(endpoint: .tcp(host: "127.0.0.1", port: port)))
    }
}
