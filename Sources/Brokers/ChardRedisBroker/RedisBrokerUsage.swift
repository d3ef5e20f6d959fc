import ChardRedis

/// The keys, channels and commands that a worker uses on a Redis broker, for checking a server before one starts.
package struct RedisBrokerUsage: Sendable {
    /// A key that the worker uses, and the type that it must have.
    package struct Key: Sendable, Hashable {
        package let name: String
        /// As `TYPE` reports it.
        package let type: String
        /// Nil if all queues share the key.
        package var queue: String?
    }

    private let names: RedisKeys
    private let exchanges: ControlExchanges
    private let configuration: WorkerConfiguration

    package init(_ configuration: WorkerConfiguration) {
        self.configuration = configuration
        let broker = configuration.broker
        names = RedisKeys(broker.redis, database: broker.urls.first?.redis?.database ?? 0)
        exchanges = configuration.exchanges
    }

    /// One of Chard's own keys, which never exists.
    package var sampleKey: String { names.own + "probe:1" }
    /// The hash whose fields are the declared queues.
    package var queuesKey: String { names.queues }
    package var wakeChannel: String { names.wake + "ID" }

    package func lists(of queue: String) -> [String] { names.lists(of: queue) }

    /// The keys of the configured queues, and those that all queues share.
    package var keys: [Key] {
        var keys = [
            Key(name: names.unacked, type: "hash"),
            Key(name: names.unackedIndex, type: "zset"),
            Key(name: names.leases, type: "zset"),
            Key(name: names.queues, type: "hash"),
        ]
        for queue in configuration.catalogue.allQueues {
            let own = queue.isForEveryWorker ? [] : lists(of: queue.name)
            let dead = queue.deadLetter ? lists(of: queue.deadLetterQueue) : []
            keys += (own + dead).map { Key(name: $0, type: "list", queue: queue.name) }
            for binding in queue.redisBindings where binding.type != "fanout" {
                let sets = [names.bindings(of: binding.exchange), names.permanentBindings(of: binding.exchange)]
                keys += sets.map { Key(name: $0, type: "set") }
            }
        }
        if configuration.worker.remoteControl {
            keys.append(Key(name: names.bindings(of: exchanges.replies), type: "set"))
            keys.append(Key(name: names.list(exchanges.replyQueue(of: "*"), step: 0), type: "list"))
        }
        var seen: Set<String> = []
        return keys.filter { seen.insert($0.name).inserted }
    }

    /// Calls of `PUBLISH` and `PSUBSCRIBE`. An ACL rule must repeat each pattern literally.
    package var broadcasts: [[String]] {
        let worker = configuration.worker
        var fanouts = configuration.catalogue.queues.filter(\.isForEveryWorker).map(\.exchange)
        if worker.remoteControl { fanouts.append(exchanges.requests) }
        var calls = fanouts.flatMap { exchange in
            [
                ["PUBLISH", names.channel(of: exchange, key: ""), ""],
                ["PSUBSCRIBE", names.pattern(of: exchange, key: "")],
            ]
        }
        if worker.heartbeat || worker.taskEvents {
            calls.append(["PUBLISH", names.channel(of: exchanges.events, key: "worker.heartbeat"), ""])
        }
        let gossip = worker.gossip ? ["worker.elect", "worker.offline", "worker.#"] : []
        return calls + gossip.map { ["PSUBSCRIBE", names.pattern(of: exchanges.events, key: $0)] }
    }

    /// A valid call of each command that a worker cannot do without. `docs/security/permissions.md` has the same list.
    package var commands: [[String]] {
        let key = sampleKey
        return [
            ["DEL", key],
            ["EVAL", "s", "0"],
            ["EVALSHA", "s", "0"],
            ["EXISTS", key],
            ["HDEL", key, "a"],
            ["HEXISTS", key, "a"],
            ["HGET", key, "a"],
            ["HINCRBY", key, "a", "1"],
            ["HKEYS", key],
            ["HLEN", key],
            ["HSET", key, "a", "1"],
            ["HSETNX", key, "a", "1"],
            ["LLEN", key],
            ["LPUSH", key, "a"],
            ["LRANGE", key, "0", "1"],
            ["LTRIM", key, "0", "1"],
            ["PEXPIRE", key, "1"],
            ["PING"],
            ["PTTL", key],
            ["PUNSUBSCRIBE"],
            ["RPUSH", key, "a"],
            ["SADD", key, "a"],
            ["SET", key, "a"],
            ["SMEMBERS", key],
            ["SMOVE", key, key, "a"],
            ["SREM", key, "a"],
            ["TIME"],
            ["UNLINK", key],
            ["ZADD", key, "1", "a"],
            ["ZCARD", key],
            ["ZCOUNT", key, "0", "1"],
            ["ZRANGE", key, "0", "1"],
            ["ZRANGEBYSCORE", key, "0", "1"],
            ["ZREM", key, "a"],
            ["ZSCORE", key, "a"],
        ]
    }
}
