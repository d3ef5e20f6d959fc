import CeleryProtocol

/// The messages that the Python app would have published for one call.
package struct AppMessages: Sendable {
    /// The queue of the task's own message.
    package let queue: String
    /// Whether Chard has chosen that queue, so that the app does not declare it.
    package let isOwnQueue: Bool
    /// The task messages. The called task's comes first, and an overridden `apply_async` may add others.
    package private(set) var messages: [BrokerMessage] = []
    /// The exchanges and queues that the app would have declared.
    package private(set) var topologies: [MessageTopology] = []
    /// The app's `task-sent` events.
    package private(set) var events: [BrokerMessage] = []

    /// - Parameter rows: The recorded messages, in the format of `chard_worker/outbox/rows.py`.
    init(_ rows: [CeleryValue], ownQueue: String?, keepsTTL: Bool, for celery: Celery) throws {
        queue = ownQueue ?? rows.first?["queue"]?.stringValue ?? ""
        isOwnQueue = ownQueue != nil
        for row in rows {
            let ttl = keepsTTL ? row["ttl"]?.doubleValue.map { Duration.seconds($0) } : nil
            guard let recorded = try RecordedMessage(row["envelope"] ?? .null, ttl: ttl, for: celery) else {
                throw AppUnavailable.mismatch
            }
            topologies.append(recorded.topology)
            if recorded.message.mandatory {
                messages.append(recorded.message)
            } else {
                events.append(recorded.message)
            }
        }
        guard !messages.isEmpty else { throw AppUnavailable.mismatch }
    }
}

/// The app has declined to send a call. Retrying does not help.
package struct AppRefusal: Error, CustomStringConvertible {
    let reason: String
    /// Whether the task's `apply_async` returned without a message, as it may for a duplicate.
    package let isConflict: Bool

    package var description: String { "the app has not sent the task: \(reason.prefix(1000))" }
}

/// The app cannot serve a request now.
package struct AppUnavailable: Error, CustomStringConvertible {
    static let mismatch = Self("the chard_worker Python package does not match this program; install the same version")

    /// A message for the operator. It may contain the names of servers.
    package let description: String

    package init(_ description: String) { self.description = description }
}
