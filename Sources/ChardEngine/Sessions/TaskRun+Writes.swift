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

    /// The writes that the run has made to a document.
    func writes(to key: String) -> [TaskWrite.Identity] {
        let prefix = Self.counter(key, "").utf8
        return state.withLock(\.stateWrites).filter { $0.key.utf8.starts(with: prefix) }.flatMap { counter, count in
            let step = String(decoding: counter.utf8.dropFirst(prefix.count), as: UTF8.self)
            return (0..<count).map { identity(step, $0) }
        }
    }

    /// A custom ID is often reused, so such a run gets a name of its own: repeating a write is better than dropping one.
    var isWriterNamed: Bool { TaskID.isUnique(message.id) || delivery.hold != nil }

    var stateWriter: String {
        if let known = state.withLock({ $0.stateWriter }) { return known }
        let writer = isWriterNamed ? MessageIdentity.portableText(of: message) : TaskID.make()
        return state.withLock { state in
            state.stateWriter = state.stateWriter ?? writer
            return state.stateWriter ?? writer
        }
    }

    /// A task with a lease is taken over without the broker's redelivery flag.
    private func identity(_ step: String, _ number: Int) -> TaskWrite.Identity {
        var identity = TaskWrite.Identity(
            writer: stateWriter,
            step: step,
            number: number,
            isRepeat: isRepeat || delivery.hold != nil,
            formerWriter: isRepeat && isWriterNamed ? "\(message.id) \(message.retries) \(message.name)" : nil
        )
        if !delivery.isCurrent { identity.delivery = .stale }
        return identity
    }

    private static func counter(_ key: String, _ step: String) -> String { "\(key)\n\(step)" }
}
