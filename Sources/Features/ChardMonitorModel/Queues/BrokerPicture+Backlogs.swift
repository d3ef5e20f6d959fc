import ChardAdmin

extension BrokerPicture {
    /// Counts the parked tasks that wait only for a worker as ready in their queues, for the pages and the alerts
    /// alike.
    package mutating func includeBacklogs(_ held: [String: HeldCounts.Counts]) {
        // A stale snapshot repeats the last figures, which already include the backlogs.
        guard isCurrent, held.values.contains(where: { !$0.backlogs.isEmpty }) else { return }
        let indices = Dictionary(queues.enumerated().map { ($0.element.name, $0.offset) }) { first, _ in first }

        for (name, counts) in held {
            guard let queueIndex = indices[name] else { continue }
            // Without the management API, the snapshot has no holding queues.
            var ready = isPartial ? counts.waitingForWorker : 0
            var growth = 0.0
            for holdingIndex in counts.backlogs.compactMap({ indices[$0] }) {
                queues[holdingIndex].isBacklog = true
                ready &+= queues[holdingIndex].ready
                growth += queues[holdingIndex].growth
            }

            queues[queueIndex].ready &+= ready
            // The broker counts a task as delivered when it is parked, and not when it starts.
            queues[queueIndex].delivered = max(0, queues[queueIndex].delivered - growth)
            queues[queueIndex].acknowledged = max(0, queues[queueIndex].acknowledged - growth)
        }
    }
}
