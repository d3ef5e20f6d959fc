import CeleryProtocol
import ChardClient
import ChardIO
import OrderedCollections
import Synchronization

/// Names a task's writes to a store, which applies each name once.
extension TaskContext {
    /// The header in which retries carry the `writer` of a task with a custom ID.
    static let writerHeader = "x-chard-writer"
    /// The header that has the `writer` of the original task, in a retry from the monitor, which has a new task ID.
    package static let originalHeader = "x-chard-retry-of"

    package var originalID: String { message.originalID }

    /// Whether a record under `originalID` can only be this task's own.
    package var mayHaveRun: Bool { TaskID.isUnique(originalID) || run.isRepeat || message.retries > 0 }

    /// State that a higher module keeps for this run, one value of each type.
    package func runValue<Value: Sendable>(_ make: () -> Value) -> Value {
        let attachments = run.state.withLock { state in
            let attachments = state.attachments ?? Attachments()
            state.attachments = attachments
            return attachments
        }
        return attachments.one(make)
    }

    /// The name under which the task's writes are recorded. It is the same in every attempt of the task.
    ///
    /// A custom ID is often reused, so such a task gets a name of its own, which its retries carry. A redelivery of its
    /// first attempt gets another: repeating a write is better than dropping one.
    package var writer: String {
        guard !TaskID.isUnique(originalID) else { return originalID }
        if message.retries > 0, let name = message.header(Self.writerHeader)?.stringValue { return name }
        return run.state.withLock { state in
            let name = state.rare.retryHeaders[Self.writerHeader]?.stringValue ?? TaskID.make()
            state.rare.retryHeaders[Self.writerHeader] = .string(name)
            return name
        }
    }

    /// Names a write so that every attempt and delivery of the task gives it the same name, but a second write of the
    /// same `content` in this run gets another.
    package func nameWrite(of content: String) -> String {
        let series = WriteNumbers.Series(
            key: content,
            operation: .write,
            step: "",
            within: Self.enclosingSteps.last ?? ""
        )
        let position = run.state.withLock { $0.rare.writes.take(in: series) }
        return "\(content) \(position.number) \(position.series)"
    }
}

extension TaskMessage {
    /// The ID under which the task's writes are recorded. A replacement keeps the task's ID, but is another task.
    var originalID: String {
        let original = header(TaskContext.originalHeader)?.stringValue ?? id
        guard replacedTaskNesting > 0, TaskID.isUnique(original) else { return original }
        return Digest.hex(Digest.sha256(Array("\(original) \(replacedTaskNesting)".utf8)).prefix(16))
    }
}
