import ChardAdmin

extension BrokerPicture {
    /// Counts the parked tasks that wait only for a worker as ready in their queues, for the pages and the alerts alike.
    package mutating func includeBacklogs(_ held: [String: HeldCounts.Counts]) {
        // The last known figures include them already.
        guard isCurrent, held.values.contains(where: { !$0.backlogs.isEmpty }) else { return }
        let places = Dictionary(queues.enumerated().map { ($1.name, $0) }) { first, _ in first }
        for (name, counts) in held {
            guard let own = places[name] else { continue }
            // Without the management API, the picture has no holding queues.
            var ready = isPartial ? counts.waitingForWorker : 0
            var growth = 0.0
            for place in counts.backlogs.compactMap({ places[$0] }) {
                queues[place].isBacklog = true
                (ready, growth) = (ready &+ queues[place].ready, growth + queues[place].growth)
            }
            queues[own].ready &+= ready
            // The broker counts a task as delivered when it is parked, and not when it starts.
            queues[own].delivered = max(0, queues[own].delivered - growth)
            queues[own].acknowledged = max(0, queues[own].acknowledged - growth)
        }
    }
}
