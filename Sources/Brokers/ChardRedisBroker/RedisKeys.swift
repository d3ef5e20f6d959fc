import ChardIO

/// The names of keys and channels. kombu's are from `kombu/transport/redis.py`.
struct RedisKeys: Sendable {
    let settings: RedisBrokerSettings
    /// The start of Chard's own keys.
    let own: String
    /// The start of broadcast channels.
    let fanout: String

    init(_ settings: RedisBrokerSettings, database: Int) {
        self.settings = settings
        own = settings.keyPrefix + "chard:broker:"
        // As in Python's `format`, `{{db}}` is the literal text. kombu before 5.4 has that in its Sentinel channels.
        let parts = settings.fanoutPrefix.split(separator: "{{db}}", omittingEmptySubsequences: false)
        let prefix = parts.map { $0.replacing("{db}", with: String(database)) }.joined(separator: "{db}")
        fanout = settings.keyPrefix + prefix
    }

    var unacked: String { settings.keyPrefix + settings.unackedKey }
    var unackedIndex: String { settings.keyPrefix + settings.unackedIndexKey }
    /// Names those two keys unless they are Celery's defaults. Apps with different ones share the leases of a database.
    var store: String {
        let hash = settings.unackedKey
        let index = settings.unackedIndexKey
        let usual = RedisBrokerSettings()
        return hash == usual.unackedKey && index == usual.unackedIndexKey ? "" : "\0\(hash)\0\(index)"
    }
    /// A sorted set of the times at which leases end, in milliseconds by Redis's clock.
    var leases: String { own + "leases" }
    /// A set of the receipts that were requeued when a lease ended. It exists from the lease's start.
    func returned(by lease: RedisLease) -> String { own + "returned:" + lease.id }
    /// A sorted set of a queue's delayed messages, by their due time.
    func delayed(_ queue: String) -> String { own + "delayed:" + queue }
    /// A hash of declared queues, with the length at which each rejects messages, if any.
    var queues: String { own + "queues" }
    /// A hash of exchanges and their types.
    var exchanges: String { own + "exchanges" }
    /// A hash of how many messages of each queue Chard's workers have acknowledged.
    var finished: String { own + "finished" }
    /// The start of the channels on which sessions learn that they should look at a queue.
    var wake: String { fanout + "chard.wake." }

    func bindings(of exchange: String) -> String { "\(settings.keyPrefix)_kombu.binding.\(exchange)" }
    /// Since kombu 5.7, a table of bindings expires unless it has one of these.
    func permanentBindings(of exchange: String) -> String {
        "\(settings.keyPrefix)_kombu.binding_permanent.\(exchange)"
    }

    func step(of priority: UInt8) -> Int { settings.step(of: priority) }

    func suffix(ofStep step: Int) -> String { step == 0 ? "" : settings.separator + String(step) }
    func list(_ queue: String, step: Int) -> String { settings.keyPrefix + queue + suffix(ofStep: step) }

    /// A list under the name of one of the shared keys would stop every worker of the database.
    func checkName(of queue: String) throws(BrokerError) {
        guard queue == settings.unackedKey || queue == settings.unackedIndexKey || queue.hasPrefix("chard:broker:")
        else { return }
        let reason = "the broker itself uses a key of this name; choose another name for the queue"
        throw BrokerError(kind: .invalid, attempt: "using queue \(queue)", reason: reason)
    }

    /// In the order in which they are served.
    func lists(of queue: String) -> [String] { settings.prioritySteps.map { list(queue, step: $0) } }

    func channel(of exchange: String, key: String) -> String {
        key.isEmpty || !settings.fanoutPatterns ? fanout + exchange : "\(fanout)\(exchange)/\(key)"
    }

    /// The pattern of the channels for a binding key. Only `*` and `#` in the key are wildcards.
    func pattern(of exchange: String, key: String) -> String {
        let start = Escape.redisPattern(fanout + exchange)
        guard !key.isEmpty, settings.fanoutPatterns else { return start }
        let words = Escape.backslashed(key, special: #"\?[]"#).replacingBytes(of: "#", with: "*")
        return "\(start)/\(words)"
    }
}
