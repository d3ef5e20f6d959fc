import ChardTestPorts
import ChardTestPrograms
import Foundation
import Glibc
import Testing

@testable import ChardIO
@testable import ChardPostgres

/// A PostgreSQL of a test's own on loopback, which can be killed, frozen, stopped and started again with the same port.
///
/// The server refuses to run as root, so that root becomes the user `postgres` for it.
final class PostgresTestServer: @unchecked Sendable {
    // Used by one test at a time: `process` is only changed by that test's own calls, one after the other.
    private static let binaries = (10...30).reversed().map { "/usr/lib/postgresql/\($0)/bin" }.first {
        FileManager.default.isExecutableFile(atPath: $0 + "/initdb")
    }
    static var isInstalled: Bool { binaries != nil }
    static let reason: Comment = "PostgreSQL's server is not installed in /usr/lib/postgresql"

    /// The user `careful` must know this password; everybody else is trusted.
    static let password = "s3cr3t-Grüße"

    private let folder: URL
    private let port: Int
    private var process: TestProcess?

    var url: PostgresURL { PostgresURL(host: "127.0.0.1", port: port, user: "postgres", database: "postgres") }
    var certificate: String { folder.appendingPathComponent("data/server.crt").path }
    private var data: String { folder.appendingPathComponent("data").path }

    private init() throws {
        port = OwnPort.take()
        folder = URL(fileURLWithPath: "/tmp/chard-pg-\(UUID().uuidString.prefix(8))")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    }

    /// Runs `body` with a fresh server, and ends the server afterwards.
    static func run<Result>(_ body: (PostgresTestServer) async throws -> Result) async throws -> Result {
        let server = try PostgresTestServer()
        defer { server.end() }
        try server.configure()
        try await server.start()
        return try await body(server)
    }

    /// The data of a fresh server, made once in a run: `initdb` takes longer than most tests.
    private static let template = Result {
        let server = try PostgresTestServer()
        atexit { PostgresTestServer.removeTemplate() }
        try server.initialize()
        return server.folder
    }

    private static func removeTemplate() {
        if let folder = try? template.get() { try? FileManager.default.removeItem(at: folder) }
    }

    private func initialize() throws {
        if getuid() == 0 { try run("/bin/chown", "postgres:", folder.path) }
        try asServer("initdb", "-D", data, "-U", "postgres", "--auth=trust", "--encoding=UTF8", "--no-sync")
        let key = ["-keyout", data + "/server.key", "-out", data + "/server.crt", "-subj", "/CN=localhost"]
        try run("/usr/bin/openssl", ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"] + key)
        if getuid() == 0 { try run("/bin/chown", ["postgres:", data + "/server.key", data + "/server.crt"]) }
    }

    private func configure() throws {
        try run("/bin/cp", "-a", try Self.template.get().path + "/.", folder.path)
        let settings = """
            listen_addresses = '127.0.0.1'
            port = \(port)
            unix_socket_directories = '\(folder.path)'
            shared_buffers = 16MB
            max_connections = 20
            fsync = off
            ssl = on
            password_encryption = 'scram-sha-256'
            """
        try settings.write(toFile: data + "/postgresql.auto.conf", atomically: false, encoding: .utf8)
        let rules = """
            local all all trust
            host all careful 127.0.0.1/32 scram-sha-256
            host all all 127.0.0.1/32 trust
            """
        try rules.write(toFile: data + "/pg_hba.conf", atomically: false, encoding: .utf8)
    }

    /// Starts it, and waits until it takes connections.
    func start() async throws {
        let process = try launch("postgres", ["-D", data])
        self.process = process
        let end = MonotonicTime.now.advanced(by: .seconds(30))
        while try await launch("pg_isready", ["-q", "-h", folder.path, "-p", "\(port)"]).outcome().status != 0 {
            try #require(MonotonicTime.now < end && process.isRunning, "the server did not start: \(process.errors)")
            try await Task.sleep(for: .milliseconds(20))
        }
    }

    /// Kills the server and every process of it.
    func kill() {
        guard let process else { return }
        let children = signal(SIGKILL)
        process.end()
        self.process = nil
        // Until the last of them is gone, it may still take a query, and a new server finds their shared memory in use.
        let end = MonotonicTime.now.advanced(by: .seconds(10))
        while children.contains(where: isRunning), MonotonicTime.now < end { usleep(1_000) }
    }

    /// Every process of it hangs; the sockets stay open.
    func freeze() { signal(SIGSTOP) }
    func thaw() { signal(SIGCONT) }

    /// Ends it as an administrator does; sessions are told so.
    func stop() {
        guard let process else { return }
        process.end(by: SIGINT)
        self.process = nil
    }

    /// Returns the server's children.
    @discardableResult private func signal(_ number: Int32) -> [Int32] {
        guard let server = process?.pid else { return [] }
        // The parent first, lest it makes new ones.
        let rest = children(of: server)
        Glibc.kill(server, number)
        let all = rest + children(of: server)
        for child in all { Glibc.kill(child, number) }
        return all
    }

    /// Not so once it has closed its files, though nobody may have taken note of its end.
    private func isRunning(_ child: Int32) -> Bool {
        guard let text = try? String(contentsOfFile: "/proc/\(child)/stat", encoding: .utf8),
            let name = text.lastIndex(of: ")")
        else { return false }
        return !["Z", "X"].contains(text[name...].dropFirst(2).prefix(1))
    }

    private func children(of parent: Int32) -> [Int32] {
        let text = try? String(contentsOfFile: "/proc/\(parent)/task/\(parent)/children", encoding: .utf8)
        return (text ?? "").split(separator: " ").compactMap { Int32($0) }
    }

    private func end() {
        thaw()
        kill()
        try? FileManager.default.removeItem(at: folder)
    }

    private func asServer(_ tool: String, _ arguments: String...) throws {
        let outcome = try launch(tool, arguments).wait()
        try #require(outcome.status == 0, "\(tool) failed: \(outcome.errors)")
    }

    private func run(_ tool: String, _ arguments: String...) throws { try run(tool, arguments) }

    private func run(_ tool: String, _ arguments: [String]) throws {
        let outcome = try TestProcess(tool, arguments).wait()
        try #require(outcome.status == 0, "\(tool) \(arguments) failed: \(outcome.errors)")
    }

    private func launch(_ tool: String, _ arguments: [String]) throws -> TestProcess {
        let path = try #require(Self.binaries) + "/" + tool
        let isRoot = getuid() == 0
        let user = ["--reuid=postgres", "--regid=postgres", "--init-groups", path]
        return TestProcess(
            isRoot ? "/usr/bin/setpriv" : path,
            (isRoot ? user : []) + arguments,
            environment: ["LC_ALL": "C.UTF-8", "PATH": "/usr/bin:/bin"],
            directory: folder.path
        )
    }
}
