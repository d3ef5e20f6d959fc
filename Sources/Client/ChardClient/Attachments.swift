import Synchronization

/// State that higher modules keep for a `Celery`, one value of each type. The client does not have to know them.
package final class Attachments: Sendable {
    private let values = Mutex<[ObjectIdentifier: any Sendable]>([:])

    package init() {}

    /// - Parameter make: Called the first time. It must not use the attachments.
    package func one<Value: Sendable>(_ make: () -> Value) -> Value {
        values.withLock { values in
            if let value = values[ObjectIdentifier(Value.self)] as? Value { return value }
            let value = make()
            values[ObjectIdentifier(Value.self)] = value
            return value
        }
    }
}
