import Testing

@testable import ChardRedis

/// Answers that wait for a replica. One that is late once, as on a busy machine, is not waited for during ten seconds; so
/// these tests look at how often the master was asked to wait.
@Suite(.enabled(if: RedisTestServer.isInstalled, RedisUnderTest.noServer), .timeLimit(.minutes(5)))
struct RedisReplicationTests {
    private struct Servers {
        var client: RedisClient
        /// Another client of the master, whose answers wait for nobody.
        var witness: RedisClient
        var replica: RedisTestServer

        /// How often the master was asked to wait for a replica: `cmdstat_wait:calls=2,usec=…`.
        func waits() async throws -> Int {
            let info = try await witness.send(RedisCommand("INFO", "commandstats")).text ?? ""
            let counts = info.split(whereSeparator: \.isNewline).first { $0.hasPrefix("cmdstat_wait:calls=") }
            return counts.flatMap { Int($0.drop { !$0.isNumber }.prefix { $0.isNumber }) } ?? 0
        }
    }

    private func run(_ body: (_ servers: Servers) async throws -> Void) async throws {
        try await RedisTestServer.run(["--repl-diskless-sync-delay", "0"]) { master async throws in
            try await RedisTestServer.run(["--replicaof", "127.0.0.1", "\(master.port)"]) { replica async throws in
                let adjust = { (options: inout RedisClientOptions) in options.connection.awaitsReplica = true }
                try await RedisUnderTest.client(master.url) { witness async throws in
                    try await RedisUnderTest.client(master.url, adjust) { client async throws in
                        try await body(Servers(client: client, witness: witness, replica: replica))
                    }
                }
            }
        }
    }

    @Test func theReplicaHasWhatWasAnswered() async throws {
        try await run { servers async throws in
            try await RedisUnderTest.client(servers.replica.url) { reader async throws in
                while true {
                    let before = try await servers.waits()
                    var stale = 0
                    for number in 0..<50 {
                        _ = try await servers.client.send(RedisCommand("SET", key: "key", number))
                        if try await reader.send(RedisCommand("GET", key: "key")).text != "\(number)" { stale += 1 }
                    }
                    _ = try await servers.client.send(RedisCommand("SET", key: "key", 50))
                    // The master was asked each time, so the replica was in time before.
                    if try await servers.waits() - before == 51 { return #expect(stale == 0) }
                    try await Task.sleep(for: .milliseconds(200))
                }
            }
        }
    }

    /// The first answer waits as long as a replica may take, the next ones not at all.
    @Test func aReplicaThatHangsIsNotWaitedForTwice() async throws {
        try await run { servers async throws in
            func increase() async throws { _ = try await servers.client.send(RedisCommand("INCR", key: "key")) }
            var before = 0
            repeat {
                before = try await servers.waits()
                for _ in 0..<3 { try await increase() }
            } while try await servers.waits() - before < 3
            servers.replica.freeze()
            before = try await servers.waits()
            let first = try await ContinuousClock().measure { try await increase() }
            #expect(first >= RedisConnectionOptions.replicaPatience)
            let time = try await ContinuousClock().measure { for _ in 0..<40 { try await increase() } }
            #expect(try await servers.waits() - before <= 1 + Int((first + time) / .seconds(10)))
        }
    }
}
