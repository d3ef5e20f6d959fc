import Synchronization

/// State that higher modules attach to a `Celery`, one value per type, so that the client need not know those types.
package final class Attachments: Sendable {
    private let values = Mutex<[ObjectIdentifier: any Sendable]>([:])

    package init() {}

    /// Returns the value of a type, and creates it on first use.
    ///
    /// - Parameter make: Creates the value. It runs under the lock, so it must not use the attachments.
    package func one<Value: Sendable>(_ make: () -> Value) -> Value {
        values.withLock { values in
            if let value = values[ObjectIdentifier(Value.self)] as? Value { return value }
            let value = make()
            values[ObjectIdentifier(Value.self)] = value
            return value
        }
    }
}
