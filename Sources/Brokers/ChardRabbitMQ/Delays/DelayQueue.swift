import ChardAMQP

/// A queue in which messages wait: they expire after 2ⁿ seconds and go on to the ``DelayGate`` that their routing key names.
/// The fanout exchange of the same name keeps that key.
package struct DelayQueue: Sendable, Hashable {
    /// Of 2²⁰ s, twelve days, down to a 32nd of a second.
    package static let levels = -5...20

    /// The power of two of seconds.
    package let level: Int
    /// RabbitMQ 4.0 to 4.2 sort a quorum queue's messages into two priority classes, and expire only the message that
    /// is next in line. Each class therefore has its own queue, so that both stay first in, first out.
    package let isHighPriority: Bool

    package init(level: Int, isHighPriority: Bool = false) {
        self.level = level
        self.isHighPriority = isHighPriority
    }

    package init(level: Int, priority: UInt8?, _ version: RabbitMQVersion?) {
        self.init(level: level, isHighPriority: (version?.hasQuorumPriorities ?? false) && (priority ?? 0) > 4)
    }

    package static let all = levels.flatMap { level in
        [DelayQueue(level: level), DelayQueue(level: level, isHighPriority: true)]
    }

    /// How long messages stay in a queue of a level.
    static func milliseconds(_ level: Int) -> Int32 { level < 0 ? 1000 >> Int32(-level) : 1000 << Int32(level) }

    package var name: String { "chard.delay.level.\(Self.suffix(level))\(isHighPriority ? ".high" : "")" }

    package static func suffix(_ level: Int) -> String { level < 0 ? "\(milliseconds(level))ms" : "\(level)" }

    /// The largest power of two seconds that fits into the delay; nil when it is short enough to be held.
    package static func level(of delay: Duration) -> Int? {
        let seconds = delay.components.seconds
        guard delay >= .seconds(1), seconds >= 1 else { return nil }
        return min(levels.upperBound, Int64.bitWidth - 1 - seconds.leadingZeroBitCount)
    }

    /// The level that returns a message half a second or more before its delay ends. A message that came back at the
    /// last moment would be late, and tasks with later ETAs would pass it.
    package static func level(endingBefore delay: Duration) -> Int? {
        delay < .seconds(1) ? nil : level(of: delay - .milliseconds(500)) ?? -1
    }

    /// Like `level(of:)` with fractions of a second, down to 2⁻⁵, which also stands for what is shorter.
    ///
    /// A little too long is fine where that saves the hops of what is left: at most a quarter, and a quarter of a second.
    package static func fineLevel(of delay: Duration) -> Int {
        let fitting =
            level(of: delay)
            ?? (levels.lowerBound...(-1)).reversed().first {
                .milliseconds(milliseconds($0)) <= delay
            }
        guard let fitting else { return levels.lowerBound }
        guard fitting < levels.upperBound else { return fitting }
        let surplus = .milliseconds(milliseconds(fitting + 1)) - delay
        return surplus <= min(delay / 4, .milliseconds(250)) ? fitting + 1 : fitting
    }

    package func arguments(_ version: RabbitMQVersion?) -> [String: QueueArgument] {
        Self.arguments(expiry: Self.milliseconds(level), version)
    }

    /// Whatever leaves such a queue is kept until the next one has it.
    ///
    /// Classic queues dead-letter without confirms, and lose what expires while its target is not up yet, as when a broker
    /// starts. Before 3.10 there was no other way.
    fileprivate static func arguments(expiry: Int32, _ version: RabbitMQVersion?) -> [String: QueueArgument] {
        var arguments: [String: QueueArgument] = [
            "x-message-ttl": .integer(expiry), "x-dead-letter-exchange": .string(""),
        ]
        guard version?.hasSafeDeadLettering ?? false else { return arguments }
        arguments["x-queue-type"] = .string("quorum")
        // At least once asks for reject-publish, which does nothing to a queue without a length limit.
        arguments["x-dead-letter-strategy"] = .string("at-least-once")
        arguments["x-overflow"] = .string("reject-publish")
        return arguments
    }
}

/// Through which messages come to a queue when their time has come: they stay only while that queue does not take them.
///
/// RabbitMQ holds what it can't deliver, a few dozen messages, and then nothing behind them leaves the same queue. Were there
/// no gate for each target, one that is deleted, full or out of reach would hold up the delays of all others.
package struct DelayGate: Sendable, Hashable {
    package let target: String

    package init(target: String) {
        self.target = target
    }

    package static let prefix = "chard.delay.to."

    package var name: String { QueueNames.fitting(Self.prefix, target) }

    package func arguments(_ version: RabbitMQVersion?) -> [String: QueueArgument] {
        DelayQueue.arguments(expiry: 0, version).merging(["x-dead-letter-routing-key": .string(target)]) { $1 }
    }
}

/// What must be there before a node fails: all levels, and the gates of replicated queues.
///
/// A quorum queue that is declared while a node is away loses its dead letters' way as soon as that node leads it, until
/// the node starts again. RabbitMQ before 3.12.11 starts such a member without the format of its events
/// (`recover` in `rabbit_quorum_queue.erl`), and nothing leaves the queue any more.
package struct DelaysAhead: Sendable, Hashable {
    package var levels: [DelayQueue] = []
    package var gates: [DelayGate] = []

    package init(of queues: [QueueSettings], _ version: RabbitMQVersion?) {
        let replicated = queues.filter {
            !$0.isForEveryWorker && ($0.kind == .quorum || $0.replication == .mirrored)
        }
        guard !replicated.isEmpty, version?.hasSafeDeadLettering ?? false else { return }
        levels = DelayQueue.levels.map { DelayQueue(level: $0) }
        gates = replicated.map { DelayGate(target: $0.name) }
    }
}

extension AMQPConnection {
    /// Declares a delay queue that is probably missing, with its exchange.
    package func make(_ delay: DelayQueue, channel: UInt16) throws(AMQPError) {
        try makeExchange(delay.name, type: "fanout", channel: channel)
        try makeQueue(delay.name, arguments: delay.arguments(RabbitMQVersion(brokerVersion)), channel: channel)
        try bindQueue(delay.name, exchange: delay.name, routingKey: "", channel: channel)
    }

    package func ensure(_ gate: DelayGate, channel: UInt16) throws(AMQPError) {
        try ensureQueue(gate.name, arguments: gate.arguments(RabbitMQVersion(brokerVersion)), channel: channel)
    }
}
