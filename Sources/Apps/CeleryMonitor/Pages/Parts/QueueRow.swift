import ChardMonitorModel

/// A queue as a row of a table, or at the head of its page.
struct QueueRow: Sendable {
    var name: String
    var path: String
    var type: String
    var stateText: String
    /// A class of style.css.
    var stateKind: String
    var ready: String
    var unacknowledged: String
    var inRate: String
    var outRate: String
    var consumers: String
    /// `3 min 2 s`, `–` for none, `unknown`.
    var oldest: String
    /// How that is known, or why not.
    var oldestWhy: String
    /// Made by `Sparkline`.
    var spark: String
    /// `rabbit@a, 3 of 3 in step`; nothing where there is one copy.
    var copies: String?
    /// `empty in 12 min`, or `growing`.
    var outlook: String?
    var isBad: Bool
    var isPaused: Bool
    var dead: String?
    /// `1 dead letter`.
    var deadText: String?
    var deadPath: String

    init(_ queue: QueuePicture, in picture: BrokerPicture, spark: String = "", now: Double = Format.now) {
        name = queue.name
        path = "/queues/\(Format.path(queue.name))"
        type = queue.type
        ready = Format.count(queue.ready)
        unacknowledged = queue.unacknowledgedText
        inRate = queue.knowsRates ? Format.rate(queue.published) : "–"
        outRate = queue.knowsRates ? Format.rate(queue.delivered) : "–"
        consumers = queue.consumersText
        (oldest, oldestWhy) = Self.oldest(queue, now, isRedis: picture.redis != nil)
        self.spark = spark
        isPaused = queue.isPaused
        let isAlone =
            queue.hasNoConsumer && queue.ready > 0 && !queue.isPaused && !queue.isDeadLetters
            && !QueueNaming.isDelay(queue.name) && !QueueNaming.isWaitingRoom(queue.name)
        isBad = isAlone
        (stateText, stateKind) = Self.state(queue, isAlone: isAlone)
        copies =
            queue.members.count > 1
            ? "\(queue.leader ?? "no leader"), \(queue.synchronized.count) of \(queue.members.count) in sync" : nil
        outlook = queue.backlog?.text
        let letters = picture.queue("\(queue.name).dead")
        dead = letters.flatMap { $0.ready > 0 ? Format.count($0.ready) : nil }
        deadText = letters.flatMap { $0.ready > 0 ? Format.number($0.ready, "dead letter") : nil }
        deadPath = "/dead-letters/\(Format.path("\(queue.name).dead"))"
    }

    private static func state(_ queue: QueuePicture, isAlone: Bool) -> (String, String) {
        if queue.isPaused { return ("paused", "warning") }
        switch queue.state {
        case "down", "crashed", "stopped", "minority", QueuePicture.wrongType: return (queue.state ?? "", "critical")
        case "flow": return ("flow", "warning")
        default: break
        }
        if isAlone { return ("no consumer", "critical") }
        if queue.consumers == 0, !queue.knowsConsumers { return ("unknown", "off") }
        return queue.consumers > 0 ? ("consumed", "good") : ("idle", "off")
    }

    private static func oldest(_ queue: QueuePicture, _ now: Double, isRedis: Bool) -> (String, String) {
        if let oldest = queue.oldest {
            let why =
                queue.oldestIsAtLeast
                ? "a lower bound, based on the messages consumed" : "based on the message's timestamp"
            return (Format.duration(max(0, now - oldest)), why)
        }
        if queue.ready == 0 { return ("–", "no messages are ready") }
        if isRedis { return ("unknown", "The messages have no timestamp.") }
        return (
            "unknown",
            "The messages have no timestamp, and reading them would change their order. Estimating their age "
                + "requires the broker's management API."
        )
    }
}

extension QueuePicture {
    /// For a table: `3`, `3+` if there may be more, or `–` if nothing is known.
    var unacknowledgedText: String { Self.text(unacknowledged, isExact: knowsUnacknowledged) }
    var consumersText: String { Self.text(consumers, isExact: knowsConsumers) }

    /// For a sentence.
    var unacknowledgedWords: String {
        unacknowledgedText == "–" ? "unacknowledged unknown" : "\(unacknowledgedText) unacknowledged"
    }

    var consumersWords: String {
        if knowsConsumers { return Format.number(consumers, "consumer") }
        return consumers == 0 ? "consumers unknown" : "\(consumersText) consumers"
    }

    private static func text(_ count: Int, isExact: Bool) -> String {
        isExact ? Format.count(count) : count > 0 ? "\(Format.count(count))+" : "–"
    }
}
