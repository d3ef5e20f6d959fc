import OrderedCollections
import Synchronization

/// The messages that crash or hang the app's main process. It does not get their bodies again, so that they can end
/// (G5 in `Tests/GUARANTEES.md`).
final class PoisonBodies: Sendable {
    /// The first crash during a request may have another cause, such as a kill.
    private static let crashesToBlame = 2
    private static let maxCount = 1000

    private struct Record {
        var crashes = 0
        /// Why the message is poison. Nil while it is only a suspect.
        var reason: String?
    }

    /// The records by the hash of their message, oldest first.
    private let records = Mutex<OrderedDictionary<Int, Record>>([:])

    /// Why the main process must not get a message's body, or nil if it may.
    func reason(for message: PythonMessage) -> String? {
        if records.withLock({ $0.isEmpty }) { return nil }
        let key = Self.key(of: message)
        return records.withLock { $0[key]?.reason }
    }

    /// Records that the main process has exited during a request about a message.
    func noteCrash(during message: PythonMessage, status: String) {
        update(message) { record in
            record.crashes += 1
            guard record.crashes == Self.crashesToBlame else { return }
            record.reason = "the app's main process exited twice while it read the message, last with \(status)"
        }
    }

    func add(_ message: PythonMessage, reason: String) { update(message) { $0.reason = reason } }

    private func update(_ message: PythonMessage, _ change: (inout Record) -> Void) {
        let key = Self.key(of: message)
        records.withLock { records in
            var record = records[key] ?? Record()
            change(&record)
            records[key] = record
            if records.count > Self.maxCount { records.removeFirst() }
        }
    }

    /// The properties have the task's ID, so a message with the same body is not blamed.
    private static func key(of message: PythonMessage) -> Int {
        var hasher = Hasher()
        hasher.combine(message.bytes[message.properties])
        hasher.combine(message.body)
        return hasher.finalize()
    }
}
