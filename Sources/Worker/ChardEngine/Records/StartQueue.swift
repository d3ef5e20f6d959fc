import CeleryProtocol

/// Counts a task's starts without Redis, as a queue with one message for each start.
///
/// The broker's own count (`x-delivery-count`) also grows when a message merely waited at a worker that ended.
struct StartQueue: Sendable {
    let name: String
    /// How long the queue exists after the last start.
    static let expiry = Duration.seconds(86_400)

    init(_ message: MessageIdentity) { name = QueueNames.fitting("chard.starts.", message.digestText) }

    /// The name of a second queue, which has a message if the first delivery did not end in a crash. The first delivery
    /// is never counted, so it cannot be subtracted from the count itself.
    var credit: String { name + ".credit" }
}
