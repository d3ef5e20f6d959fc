import Testing

@testable import ChardRedis

/// How a batch is taken apart for a cluster.
@Suite struct RedisClusterUnitTests {
    private func units(_ commands: [RedisCommand]) -> [RedisClusterUnit] {
        RedisClusterUnit.all(in: commands.flatMap(\.bytes))
    }

    private static let script = RedisScript("return 1")

    @Test(arguments: [
        (RedisCommand("SET", key: "foo", "bar"), "foo"),
        (RedisCommand("GET", key: "foo"), "foo"),
        (RedisCommand("PUBLISH", key: "foo", "a\r\n$3\r\n"), "foo"),
        (RedisCommand("DEL", keys: ["{t}1", "{t}2"]), "t"),
        (RedisCommand(evaluate: script, keys: ["foo", "bar"], arguments: ["x"]), "foo"),
        (RedisCommand(evaluateSource: script, keys: ["foo"], arguments: []), "foo"),
        (RedisCommand(evaluate: script, keys: [], arguments: ["x"]), nil),
        (RedisCommand(evaluate: script, keys: [], arguments: []), nil),
        (RedisCommand("PING"), nil), (RedisCommand("INFO", "replication"), nil),
        (RedisCommand("SCRIPT", "LOAD", ""), nil),
    ])
    func aCommandGoesWhereItsFirstKeyIs(command: RedisCommand, key: String?) {
        let units = units([command])
        #expect(units.map(\.slot) == [key.map { RedisSlot.of($0) }])
        #expect(units.map(\.bytes) == [0..<command.bytes.count])
    }

    @Test func eachCommandIsByItself() {
        let commands = [RedisCommand("SET", key: "a", ""), RedisCommand("PING"), RedisCommand("GET", key: "b")]
        let units = units(commands)
        let bytes = commands.flatMap(\.bytes)
        #expect(units.map { Array(bytes[$0.bytes]) } == commands.map(\.bytes))
        #expect(units.map(\.replies) == [0..<1, 1..<2, 2..<3])
    }

    @Test func aTransactionStaysWhole() {
        let transaction = [RedisCommand("MULTI"), RedisCommand("GET", key: "b"), RedisCommand("EXEC")]
        let units = units([RedisCommand("GET", key: "a")] + transaction + [RedisCommand("GET", key: "c")])
        #expect(units.map(\.slot) == ["a", "b", "c"].map { RedisSlot.of($0) })
        #expect(units.map(\.replies) == [0..<1, 1..<4, 4..<5])
        #expect(units[1].bytes.count == transaction.reduce(0) { $0 + $1.bytes.count })
    }
}
