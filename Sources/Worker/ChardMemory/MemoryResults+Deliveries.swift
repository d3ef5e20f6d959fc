import ChardClient
import ChardStores

/// The start counts, retry marks and receipts with which a worker judges a message that is delivered again.
extension MemoryResults {
    /// The starts of one message.
    struct Starts: Sendable {
        /// Whether the first delivery counts as a start. It is never recorded, so it counts until it is taken back.
        var includesFirstDelivery = true
        /// The tokens of the later starts, so that a repeated request counts once.
        var laterStarts: Set<String> = []

        var total: Int { laterStarts.count + (includesFirstDelivery ? 1 : 0) }
    }

    /// One try of a task. Each retry is another attempt.
    struct Attempt: Sendable, Hashable {
        let taskID: String
        let retries: Int

        init(of message: MessageIdentity) {
            taskID = message.taskID
            retries = message.retries
        }
    }

    // MARK: Starts

    package func countStart(_ start: String, of message: MessageIdentity) async throws -> StartCount {
        try await perform { state, _ in
            var count = state.starts[message] ?? Starts()
            count.laterStarts.insert(start)
            state.starts[message] = count

            if state.documents[message.taskID]?.status == .success {
                return StartCount(number: count.total, outcome: .succeeded)
            }
            let isRetried = state.retried.contains(Attempt(of: message))
            return StartCount(number: count.total, outcome: isRetried ? .retried : nil)
        }
    }

    package func uncountStart(_ start: String?, of message: MessageIdentity) async throws {
        try await perform { state, _ in
            var count = state.starts[message] ?? Starts()
            if let start {
                count.laterStarts.remove(start)
            } else {
                count.includesFirstDelivery = false
            }
            state.starts[message] = count
        }
    }

    package func forgetStarts(of message: MessageIdentity) async throws {
        try await perform { state, _ in state.starts[message] = nil }
    }

    // MARK: Retries

    package func markRetried(_ message: MessageIdentity) async throws {
        try await perform { state, _ in _ = state.retried.insert(Attempt(of: message)) }
    }

    package func wasRetried(_ message: MessageIdentity) async throws -> Bool {
        try await perform { state, _ in state.retried.contains(Attempt(of: message)) }
    }

    // MARK: Receipts

    package func addReceipt(_ receipt: UInt64) async throws {
        try await perform { state, now in state.receipts[receipt] = now }
    }

    package func hasReceipt(of message: MessageIdentity) async throws -> Bool {
        try await perform { state, _ in state.receipts[message.receipt] != nil }
    }

    package func takeReceipt(of message: MessageIdentity, olderThan minAge: Duration) async throws -> Receipt {
        try await perform { state, now in
            guard let writtenAt = state.receipts[message.receipt] else { return .missing }
            let age = Duration.milliseconds(now - writtenAt)
            guard age < .seconds(Receipt.lifetime) else { return .missing }
            guard age >= minAge else { return .recent }

            state.receipts[message.receipt] = nil
            return .taken
        }
    }
}
