import CeleryProtocol
import ChardState
import Synchronization

/// Numbers a run's writes to shared state, so that another delivery of its message gives them the same identities.
extension TaskRun {
    func nextWrite(to key: String, step: String) -> TaskWrite.Identity {
        identity(step, state.withLock { $0.stateWrites[Self.counter(key, step)] ?? 0 })
    }

    /// A write that fails returns its number, because another delivery may not run into the same conflict.
    func numberingWrite<Result>(
        to key: String,
        step: String,
        _ body: (TaskWrite.Identity) async throws -> Result
    ) async throws -> Result {
        let counter = Self.counter(key, step)
        let number = state.withLock { state in
            defer { state.stateWrites[counter, default: 0] += 1 }
            return state.stateWrites[counter] ?? 0
        }
        do {
            return try await body(identity(step, number))
        } catch {
            state.withLock { if $0.stateWrites[counter] == number + 1 { $0.stateWrites[counter] = number } }
            throw error
        }
    }

    /// A task that replaces another has the same ID, so the name is part of the identity. A task with a lease is taken
    /// over without the broker's redelivery flag.
    ///
    /// A custom ID may be reused, so such a run gets an identity of its own: repeating a write is better than dropping one.
    private func identity(_ step: String, _ number: Int) -> TaskWrite.Identity {
        let writer = state.withLock { state in
            let isUnique = TaskID.isUnique(message.id) || delivery.hold != nil
            let writer =
                state.stateWriter ?? (isUnique ? "\(message.id) \(message.retries) \(message.name)" : TaskID.make())
            state.stateWriter = writer
            return writer
        }
        return TaskWrite.Identity(
            writer: writer,
            step: step,
            number: number,
            isRepeat: isRepeat || delivery.hold != nil
        )
    }

    private static func counter(_ key: String, _ step: String) -> String { "\(key)\n\(step)" }
}
