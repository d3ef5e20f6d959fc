import Testing

@testable import ChardIO
@testable import ChardRedis

/// Where keys belong, and how nodes say that it is elsewhere.
@Suite struct RedisSlotTests {
    /// The check value and the examples of redis.io's "Redis cluster specification"; slots as CLUSTER KEYSLOT answers.
    @Test(arguments: [
        ("123456789", 0x31C3), ("", 0), ("foo", 12182), ("user1000", 3443), ("{user1000}.following", 3443),
        ("{user1000}.followers", 3443), ("foo{}{bar}", 8363), ("foo{{bar}}zap", 4015), ("foo{bar}{zap}", 5061),
        ("bar", 5061), ("a{b", 13340),
    ])
    func slots(key: String, slot: Int) { #expect(RedisSlot.of(key) == slot) }

    @Test(arguments: [
        ("{chard}", true), ("app:{a}b", true), ("", false), ("chard", false), ("{}", false), ("{}{a}", false),
        ("}{", false),
    ])
    func tags(key: String, hasTag: Bool) { #expect(RedisSlot.hasTag(key) == hasTag) }

    /// Whatever is made of a tagged key is in the slot of that key.
    @Test(arguments: ["celery-task-meta-1", "{chard}_celery-task-meta-1", "a:{b}c"])
    func taggedKeysStayTogether(key: String) {
        #expect(RedisSlot.of("chard-lease-\(RedisSlot.tagged(key)).0") == RedisSlot.of(key))
    }

    @Test func onlyAClusterNeedsTags() throws {
        #expect(try RedisURL("redis://h").together("chard:beat:") == "chard:beat:")
        #expect(try RedisURL("redis+cluster://h").together("chard:beat:") == "{chard:beat:}")
        #expect(try RedisURL("redis+cluster://h").together("{a}:") == "{a}:")
    }

    @Test(arguments: [
        ("MOVED 3999 127.0.0.1:6381", RedisRedirection.moved(slot: 3999, to: ServerAddress("127.0.0.1", 6381))),
        ("MOVED 3999 ::1:6381", .moved(slot: 3999, to: ServerAddress("::1", 6381))),
        ("MOVED 3999 :6381", .moved(slot: 3999, to: ServerAddress("asked", 6381))),
        ("ASK 1 redis-2.local:6379", .ask(ServerAddress("redis-2.local", 6379))),
        ("ASK 1 ?:6379", .ask(ServerAddress("asked", 6379))),
        ("TRYAGAIN Multiple keys request during rehashing of slot", .later),
        ("CLUSTERDOWN Hash slot not served", .later),
        ("MOVED 16384 h:1", nil), ("MOVED", nil), ("MOVED 1 h", nil), ("ERR unknown command", nil),
    ])
    func redirections(line: String, redirection: RedisRedirection?) {
        #expect(RedisRedirection(RedisServerError(line: line), from: ServerAddress("asked", 1)) == redirection)
    }

    @Test func slotsOfNodes() {
        func entry(_ first: Int, _ last: Int, _ host: RedisValue, _ port: Int) -> RedisValue {
            .array([.integer(first), .integer(last), .array([host, .integer(port), .string([97])])])
        }
        let answer = RedisValue.array([
            entry(0, 5460, .string(Array("10.0.0.1".utf8)), 6379), entry(5461, 16383, .null, 6380),
            entry(5461, 16384, .null, 1), .string([]),
        ])
        #expect(
            RedisSlotRange.list(answer, from: ServerAddress("asked", 1)) == [
                RedisSlotRange(slots: 0...5460, node: ServerAddress("10.0.0.1", 6379)),
                RedisSlotRange(slots: 5461...16383, node: ServerAddress("asked", 6380)),
            ]
        )
        #expect(RedisSlotRange.list(.error("ERR no"), from: ServerAddress("asked", 1)) == nil)
    }
}
