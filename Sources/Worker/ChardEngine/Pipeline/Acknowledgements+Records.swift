import Synchronization

/// Starts the tasks whose record is written before their early acknowledgement, which is so on RabbitMQ.
///
/// The receipt in that record makes workers skip a redelivery, so a task always starts once its record was sent. A
/// redelivery that came first has left a mark. The task then starts only if a ping shows that its channel is open.
extension Acknowledgements {
    /// What became of a request to write records.
    package enum RecordReply {
        /// The records are written, or the tasks start without them.
        case done
        /// Nothing is written, because one of the messages has been redelivered.
        case contested
    }

    /// Takes the tasks whose records must be written now. The caller passes them to `recorded` afterwards.
    package func takeUnrecorded() -> [Outbox.Item] {
        guard !unrecorded.isEmpty else { return [] }
        let items = exchange(&unrecorded, with: [])
        for item in items where !isCurrent(item) { refuseStart(of: item) }
        return items.filter(isCurrent)
    }

    package func recorded(_ items: [Outbox.Item], _ reply: RecordReply) {
        for item in items {
            switch reply {
            case .contested:
                checkChannel(beforeStartOf: item)
            case .done:
                var acknowledgement = item
                acknowledgement.start = nil
                acknowledgement.record = nil
                acknowledgement.receipt = item.record?.receipt
                _ = add([acknowledgement], on: nil)
                item.start?(true)
            }
        }
    }

    /// Queues a task for its record. Without a receipt, nothing but the check of its channel prevents a second run.
    func awaitRecord(of item: Outbox.Item) {
        if item.record?.receipt == nil { checkChannel(beforeStartOf: item) } else { unrecorded.append(item) }
    }
}
