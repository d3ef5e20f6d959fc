/// Distinguishes messages, and stays the same in every delivery and every copy that a worker makes.
///
/// A task ID is not enough: retries, replacements and a job that is sent again all share it. Celery's producers add
/// nothing unique to a message, so the identity is derived from its contents. Two messages can therefore be identical.
/// State that is kept under an identity must be removed when the broker has the message's acknowledgement.
package struct MessageIdentity: Sendable, Hashable {
    package let taskID: String
    package let retries: Int
    /// A hash of the ID, the retry count, the task's name, how often it was replaced, the queue and the body.
    package let digest: UInt64
    /// A digest of the sender's token, which distinguishes messages with the same contents. It is 0 without a token.
    package var tag: UInt64 = 0

    package init(taskID: String, retries: Int = 0, digest: UInt64 = 0) {
        self.taskID = taskID
        self.retries = retries
        self.digest = digest
    }

    /// - Parameter queue: The queue that delivered the message, because an exchange may route one message to several.
    package init(_ message: TaskMessage, queue: String) {
        var hash = FNV1a()
        let id = message.id
        let task = message.task
        hash.add(id.utf8.span)
        hash.add(task.utf8.span)
        hash.add(queue.utf8.span)
        hash.add(message.retries)
        hash.add(message.replacedTaskNesting)
        let bytes = message.bytes
        hash.add(bytes.span.extracting(message.bodyRange))
        self.init(taskID: id, retries: message.retries, digest: hash.value)
    }

    /// The key under which the message's receipt is stored.
    package var receipt: UInt64 { digest ^ tag }

    /// An identity with the same receipt, whose digest is not that of the same contents under another token.
    package var exact: MessageIdentity { MessageIdentity(taskID: taskID, retries: retries, digest: receipt) }

    package var digestText: String { String(digest, radix: 16) }

    /// An identity that a task under `celery worker` can compute too, although it has no access to the body's bytes.
    ///
    /// `python/chard_worker/state/direct.py` builds the same text.
    package static func portableText(of message: TaskMessage) -> String {
        "\(message.id) \(message.retries) \(message.task) \(message.replacedTaskNesting) \(message.argsRepr) "
            + message.kwargsRepr
    }
}

/// The 64-bit FNV-1a hash. Unlike `Hasher`, it gives the same value in every process.
package struct FNV1a {
    package private(set) var value: UInt64 = 0xCBF2_9CE4_8422_2325

    package init() {}

    package mutating func add(_ number: Int) {
        value = (value ^ UInt64(truncatingIfNeeded: number)) &* 0x100_0000_01B3
    }

    /// Adds the bytes and then their count, so that the boundaries between several inputs affect the hash.
    package mutating func add(_ bytes: Span<UInt8>) {
        for index in bytes.indices { add(Int(bytes[index])) }
        add(bytes.count)
    }
}
