import ChardClient

extension MemoryServers {
    /// Does what workers do when a slot is freed: for each such slot, it moves the line's next parked message to the
    /// turn queue.
    package func callLines() {
        let freedSlots = holds { exchange(&$0.freed, with: []) }
        for (line, queue) in freedSlots {
            guard let number = holds({ $0.holdingQueues[queue]?.byLine[line] }) else { continue }
            let now = clock.wallTime
            let holdingQueue = ParkedMessage.holdingQueue(number, of: queue)
            guard let entry = broker({ $0.take(from: holdingQueue) }) else {
                holds { $0.holdingQueues[queue]?.removeLine(line) }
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
