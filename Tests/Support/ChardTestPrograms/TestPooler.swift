import Foundation

/// PgBouncer in transaction mode, with its default settings otherwise.
package struct TestPooler: Sendable {
    package static let program = "/usr/sbin/pgbouncer"

    private let process: TestProcess
    private let file: String

    /// Returns when it accepts connections. Consecutive transactions get different server connections, if it has any.
    package init(port: Int, host: String, serverPort: Int, user: String, password: String?) async throws {
        file = NSTemporaryDirectory() + "chard-pgbouncer-\(UUID().uuidString).ini"
        try """
        [databases]
        * = host=\(host) port=\(serverPort) user=\(user) \(password.map { "password=\($0)" } ?? "")
        [pgbouncer]
        listen_addr = 127.0.0.1
        listen_port = \(port)
        unix_socket_dir =
        auth_type = any
        pool_mode = transaction
        server_round_robin = 1

        """.write(toFile: file, atomically: true, encoding: .utf8)
        // PgBouncer does not run as root.
        process = TestProcess(Self.program, (getuid() == 0 ? ["--user", "nobody"] : []) + [file])
        let deadline = ContinuousClock.now + .seconds(20)
        while !process.errors.contains("process up") {
            guard process.isRunning, ContinuousClock.now < deadline else {
                stop()
                throw TestProcess.Failure(description: "PgBouncer did not start: \(process.errors)")
            }
            try await Task.sleep(for: .milliseconds(5))
        }
    }

    package func stop() {
        process.end()
        try? FileManager.default.removeItem(atPath: file)
    }
}
