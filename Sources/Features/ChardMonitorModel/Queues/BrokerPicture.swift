import CeleryWorker
import ChardAdmin
import ChardHTTP
import ChardRabbitMQ
import ChardRabbitMQManagement
import ChardRedisBroker

/// What the broker says of itself, at a moment.
package struct BrokerPicture: Sendable {
    /// Seconds since 1970; 0: never asked successfully.
    package var time = 0.0
    /// Why the newest figures are missing or few, in words for a person.
    package var problem: String?
    /// What to do about it.
    package var advice: String?
    /// Only depths and consumers of the queues are known, from AMQP.
    package var isPartial = false
    package var version: String?
    package var erlangVersion: String?
    package var clusterName: String?
    /// In the whole cluster.
    package var connections: Int?
    package var channels: Int?
    package var nodes: [RabbitMQManagement.Node] = []
    /// Why they are not told, e.g. to a user without the tag `monitoring`.
    package var nodesProblem: String?
    /// Nil unless the broker is Redis or Valkey.
    package var redis: RedisServerState?
    /// In force: memory, disk.
    package var alarms: [String] = []
    package var queues: [QueuePicture] = []
    package var stuckDelays: [StuckDelays.Queue] = []
    /// Names of those that have come since the monitor began, in the last ten minutes.
    package var newQueues: Set<String> = []

    package init() {}

    /// Whether the figures are current, and more than the depths of the queues.
    package var isComplete: Bool { time > 0 && problem == nil }

    /// False before the broker's first response, and while these are only the last known figures.
    package var isCurrent: Bool { isComplete || isPartial }

    package func queue(_ name: String) -> QueuePicture? { queues.first { $0.name == name } }

    /// How many queues of tasks a node leads, and of how many it has a copy or the only one.
    package func queues(on node: String) -> (led: Int, held: Int) {
        let shown = queues.filter { !QueueNaming.isInternal($0.name) }
        return (
            shown.count { $0.leader == node },
            shown.count { $0.members.contains(node) || $0.members.isEmpty && $0.leader == node }
        )
    }

    /// Finds the queues that hold dead letters though their names do not tell it: the broker sends there what could not
    /// be run, and nobody consumes it.
    ///
    /// Tasks that are to be tried again go such a way too: they wait in a queue that nobody consumes, and are sent back
    /// when their time is over. Where they come back to is a queue of tasks, also while none of its workers is there.
    package mutating func findDeadLetters() {
        let sources = queues.filter { !QueueNaming.isInternal($0.name) }
        let returns = Set(sources.filter(\.isWaitingRoom).compactMap(\.deadLetterTarget))
        let targets = Set(sources.compactMap(\.deadLetterTarget)).subtracting(returns)
        for index in queues.indices {
            let queue = queues[index]
            queues[index].isDeadLetterTarget =
                targets.contains(queue.name) && queue.consumers == 0 && !queue.isConfigured
        }
    }
}

package struct QueuePicture: Sendable, Hashable {
    package var name: String
    /// classic, quorum or stream.
    package var type: String
    /// running, idle, down, …
    package var state: String?
    package var ready = 0
    package var unacknowledged = 0
    package var consumers = 0
    /// Messages per second.
    package var published = 0.0
    package var delivered = 0.0
    package var acknowledged = 0.0
    var growth = 0.0
    /// Whether it is a holding queue whose messages also count as ready in their own queue.
    package var isBacklog = false
    /// If false, the figures above are lower bounds. Redis does not count what Celery's workers do.
    package var knowsReady = true
    package var knowsUnacknowledged = true
    package var knowsConsumers = true
    package var knowsRates = true
    /// On Redis, the Celery workers among its consumers.
    package var celeryConsumers: [String] = []
    /// On Redis, the messages that are not due yet. RabbitMQ keeps them in shared queues.
    package var delayed: Int?
    /// Seconds since 1970 at which the message at its head was published; nil: empty, or nobody told.
    package var oldest: Double?
    /// Its messages carry no time: the one at the head has waited since `oldest` at least, by `QueueAges`.
    package var oldestIsAtLeast = false
    package var backlog: Backlog?
    package var leader: String?
    /// Mirrors or quorum members, the leader among them; empty where there is one broker.
    package var members: [String] = []
    /// Those that are in step.
    package var synchronized: [String] = []
    package var policy: String?
    /// Bytes of its messages, where told.
    package var bytes: Int?
    /// Whether Chard's settings name it, so that it has a priority and routes.
    package var isConfigured = false
    package var priority: Int?
    /// An operator has taken its consumers away.
    package var isPaused = false
    /// Another queue's settings send dead letters to it, and there they stay: see `BrokerPicture.findDeadLetters`.
    var isDeadLetterTarget = false
    package var isDurable = true
    package var isExclusive = false
    package var arguments: [Argument] = []
    /// What its policies set.
    package var effectivePolicy: [Argument] = []

    package struct Argument: Sendable, Hashable {
        package var name: String
        package var value: String
    }

    /// Its delayed messages, on either broker.
    package var waitingForTime: Int { delayed ?? (QueueNaming.isDelay(name) ? ready : 0) }

    package var hasNoConsumer: Bool { consumers == 0 && knowsConsumers }

    /// Nil if unknown.
    package var knownReady: Int? { knowsReady ? ready : nil }
    package var knownUnacknowledged: Int? { knowsUnacknowledged ? unacknowledged : nil }
    package var knownConsumers: Int? { knowsConsumers ? consumers : nil }
    package var knownRates: (published: Double, delivered: Double, acknowledged: Double)? {
        knowsRates ? (published, delivered, acknowledged) : nil
    }

    /// Members that are down or behind.
    package var missing: [String] { members.filter { !synchronized.contains($0) } }

    /// Whether it can go on: a quorum queue needs more than half of its members, a mirrored one its leader.
    package var hasMajority: Bool { type != "quorum" || synchronized.count * 2 > members.count }

    /// Whether it holds messages that could not be run.
    package var isDeadLetters: Bool { isDeadLetterTarget || QueueNaming.isDeadLetter(name) }

    /// The queue that the broker sends its dead letters to, where that is told without looking at bindings.
    var deadLetterTarget: String? {
        // Descriptions of values show the empty text in quotes.
        guard ["", "\"\""].contains(setting("dead-letter-exchange")) else { return nil }
        return setting("dead-letter-routing-key")
    }

    /// Whether messages only wait there until their time is over.
    fileprivate var isWaitingRoom: Bool { consumers == 0 && !isConfigured && setting("message-ttl") != nil }

    /// By its arguments, else by its policies.
    private func setting(_ name: String) -> String? {
        (arguments.first { $0.name == "x-\(name)" } ?? effectivePolicy.first { $0.name == name })?.value
    }

    /// After how many failed deliveries the broker drops a message or dead-letters it; nil: never.
    package func deliveryLimit(brokerVersion: RabbitMQVersion?) -> Int? {
        guard type == "quorum" else { return nil }
        let named = (effectivePolicy + arguments).filter { ["delivery-limit", "x-delivery-limit"].contains($0.name) }
        let limits = named.compactMap { Int($0.value) }
        if let limit = limits.filter({ $0 >= 0 }).min() { return limit }
        if !limits.isEmpty { return nil }
        // From 4.0 on it is 20 where nobody says otherwise (https://www.rabbitmq.com/docs/quorum-queues).
        return brokerVersion.map { $0 < RabbitMQVersion(4, 0) } == true ? nil : 20
    }
}

extension QueuePicture {
    /// The broker may tell any number; sums of such must not overflow.
    private static func count(_ number: Int?) -> Int { min(max(number ?? 0, 0), 1 << 48) }

    package init(_ queue: RabbitMQManagement.Queue) {
        name = queue.name
        type = queue.type ?? "classic"
        state = queue.state
        let unacknowledged = Self.count(queue.messagesUnacknowledged)
        self.unacknowledged = unacknowledged
        ready = Self.count(queue.messagesReady ?? Self.count(queue.messages) - unacknowledged)
        // A queue that is new or down has no figures.
        knowsReady = queue.messagesReady != nil || queue.messages != nil
        (knowsUnacknowledged, knowsRates) = (queue.messagesUnacknowledged != nil, knowsReady)
        consumers = Self.count(queue.consumers)
        knowsConsumers = queue.consumers != nil
        published = queue.rates?.published ?? 0
        delivered = queue.rates?.delivered ?? 0
        acknowledged = queue.rates?.acknowledged ?? 0
        growth = published - acknowledged
        oldest = queue.headMessageTimestamp.map(Double.init)
        leader = queue.node
        members = queue.members
        synchronized = queue.synchronized
        policy = queue.policy
        bytes = queue.messageBytes
        arguments = queue.arguments.sorted { $0.key < $1.key }.map {
            Argument(name: $0.key, value: $0.value.description)
        }
        effectivePolicy = queue.effectivePolicy.sorted { $0.key < $1.key }
            .map { Argument(name: $0.key, value: $0.value.description) }
        isDurable = queue.durable
        isExclusive = queue.exclusive ?? false
    }

    /// What AMQP tells, and of what was known before only the settings: they do not change while a queue lives.
    package init(_ name: String, _ status: QueueStatus, known: QueuePicture?) {
        self.name = name
        type = known?.type ?? "classic"
        ready = status.messages
        (knowsUnacknowledged, knowsRates) = (false, false)
        consumers = status.consumers
        arguments = known?.arguments ?? []
        effectivePolicy = known?.effectivePolicy ?? []
        policy = known?.policy
        isDurable = known?.isDurable ?? true
    }
}

extension RabbitMQManagement.Node {
    /// The alarms that stop publishers.
    package var alarmTexts: [String] {
        (memoryAlarm == true ? ["\(name) is low on memory"] : [])
            + (diskAlarm == true ? ["\(name) is low on disk space"] : [])
    }
}
