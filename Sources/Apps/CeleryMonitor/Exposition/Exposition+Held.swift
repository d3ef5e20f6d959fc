import CeleryWorker
import ChardAdmin
import ChardIO
import ChardMonitorModel

extension Exposition {
    /// Writes the numbers of paused and parked tasks, and of active pauses.
    func writeHeld(to text: inout PrometheusText) {
        let held = monitor.holds.current
        let isKnown = held.time > 0 && held.problem == nil
        Self.writeHeld(
            isKnown || !monitor.holds.hasStore ? held : nil,
            monitor.broker.picture,
            configured: monitor.celery.configuration.catalogue.queues.map(\.name),
            to: &text
        )
        text.family("chard_pauses", .gauge, "Active pauses")
        if isKnown { text.sample([], Double(held.pauses.count)) }

        text.family("chard_queue_bottleneck", .gauge, "1 while tasks of a queue wait for a server")
        for (bottleneck, queues) in isKnown ? held.queuesByBottleneck : [] {
            for queue in queues {
                text.sample([("queue", queue), ("server", bottleneck.server), ("cause", bottleneck.cause.rawValue)], 1)
            }
        }
    }

    /// - Parameter held: The counts, or nil if they are unknown.
    static func writeHeld(
        _ held: HeldCounts?,
        _ snapshot: BrokerPicture,
        configured: [String],
        to text: inout PrometheusText
    ) {
        text.family("chard_queue_held_tasks", .gauge, "Tasks of a queue that are paused, parked or just released")
        guard let held, snapshot.isCurrent else { return }

        // A holding queue can have tasks without a recorded line, for example after Redis has lost its data. The next
        // worker releases them.
        var unlisted: [String: Int] = [:]
        for queue in snapshot.queues where !held.counted.contains(queue.name) {
            if let owner = owner(of: queue.name) { unlisted[owner, default: 0] &+= queue.knownReady ?? 0 }
        }

        // Queues that hold nothing have samples too, so that a sum has a value and an alert resolves.
        let preferred = Set(configured).union(held.queues.keys).union(unlisted.keys)
        let others = snapshot.queues.filter { !$0.isExclusive }.map(\.name)
            .filter { !preferred.contains($0) && !QueueNaming.isInternal($0) && !QueueNaming.isDeadLetter($0) }
        for queue in (preferred.sorted() + others.sorted()).prefix(maxQueues) {
            let released = held[queue].released &+ unlisted[queue, default: 0]
            text.sample([("queue", queue), ("reason", "paused")], Double(held[queue].paused))
            text.sample([("queue", queue), ("reason", "slot")], Double(held[queue].waitingForSlot))
            text.sample([("queue", queue), ("reason", "rate")], Double(held[queue].waitingForRate))
            text.sample([("queue", queue), ("reason", "server")], Double(held[queue].waitingForServer))
            text.sample([("queue", queue), ("reason", "released")], Double(released))
        }
    }

    /// The queue that a holding queue or a turn queue belongs to.
    private static func owner(of name: String) -> String? {
        let holding = ParkedMessage.holdingQueuePrefix
        let turn = ParkedMessage.turns(of: "")
        if name.hasPrefix(turn) { return String(name.dropFirst(turn.count)) }
        guard name.hasPrefix(holding) else { return nil }
        let rest = name.dropFirst(holding.count)
        return rest.lastIndex(of: ".").map { String(rest[..<$0]) }
    }
}
