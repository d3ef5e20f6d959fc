import ChardClient

extension MemoryServers {
    /// Stands in for the workers that call lines: for each freed slot, it moves the next parked message to the turn queue.
    package func callLines() {
        for (line, queue) in holds({ exchange(&$0.freed, with: []) }) {
            guard let number = holds({ $0.holdingQueues[queue]?.byLine[line] }) else { continue }
            let now = clock.wallTime
            guard let entry = broker({ $0.take(from: ParkedMessage.holdingQueue(number, of: queue)) }) else {
                holds { $0.holdingQueues[queue]?.byLine[line] = nil }
                continue
            }
            let parked = ParkedMessage(
                properties: entry.message.properties,
                body: entry.message.body,
                isRedelivered: false
            )
            try? broker { (queues) throws(BrokerError) in try queues.publish(parked.called(line, of: queue), now: now) }
        }
    }
}
