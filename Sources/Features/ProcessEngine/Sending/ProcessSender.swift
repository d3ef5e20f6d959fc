import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardPostgres
import Logging
import Synchronization

/// Delivers the messages of committed transitions, and then deletes them from the database.
final class ProcessSender: Sendable {
    /// A message and the ID of its row.
    typealias Item = (id: Int, message: ProcessMessage)
    typealias RejectionHandler = @Sendable (ProcessMessage, _ error: String) async throws -> Void
    /// The end of a process, and the task ID to store it under.
    private typealias FinalState = (id: String, result: Result<CeleryValue, ExceptionRecord>)
    /// The error of each message that was not delivered, by its index in the batch.
    private typealias Failures = [Int: Celery.Undelivered]

    private static let deletionRetryDelay = Duration.milliseconds(500)
    /// How often, and how many times, `close` checks whether the deliveries in progress have ended.
    private static let closeCheckInterval = Duration.milliseconds(5)
    private static let maxCloseChecks = 1000

    private struct State {
        /// The number of batches in flight.
        var inFlight = 0
        /// The IDs of delivered messages whose rows are still to be deleted.
        var sent: [Int] = []
        var isDeleting = false
        var isClosed = false

        var isBusy: Bool { inFlight > 0 || isDeleting }

        /// Adds rows to delete, and returns whether the caller must start the task that deletes them.
        mutating func addSent(_ ids: [Int]) -> Bool {
            let wasDeleting = isDeleting
            sent += ids
            isDeleting = true
            return !wasDeleting
        }

        /// Takes the rows to delete. If there are none, the task that deletes them must end.
        mutating func takeSent() -> [Int] {
            let ids = sent
            sent = []
            isDeleting = !ids.isEmpty
            return ids
        }
    }

    private let celery: Celery
    /// The connection that deletes messages. It does not wait for the disk, so after a crash of the server those
    /// messages are sent again.
    private let pool: PostgresPool
    private let state = Mutex(State())
    private let rejectionHandler = Mutex<RejectionHandler?>(nil)

    /// Called with a message that can never be sent.
    var onRejection: RejectionHandler? {
        get { rejectionHandler.withLock { $0 } }
        set { rejectionHandler.withLock { $0 = newValue } }
    }

    init(_ celery: Celery, _ url: PostgresURL) {
        self.celery = celery
        var settings = ProcessEngine.indexScanSettings
        settings["synchronous_commit"] = "off"
        pool = PostgresPool(url, options: PostgresPoolOptions(size: 1, settings: settings), logger: celery.logger)
    }

    /// Delivers messages in the background.
    ///
    /// - Parameter mayRepeat: Whether the messages may have been sent before.
    func send(_ items: [Item], mayRepeat: Bool = false) {
        // Each route is delivered on its own, so that tasks do not wait for a result backend that is down.
        for items in Dictionary(grouping: items, by: \.message.content.route).values {
            state.withLock { $0.inFlight += 1 }
            Task {
                await deliver(items, mayRepeat: mayRepeat)
                state.withLock { $0.inFlight -= 1 }
            }
        }
    }

    /// Retries until all messages are delivered or rejected, or the sender is closed.
    private func deliver(_ items: [Item], mayRepeat: Bool) async {
        var items = items
        var mayRepeat = mayRepeat
        var backoff = Backoff(from: .milliseconds(200), to: .seconds(10))
        while !items.isEmpty {
            let failures = await attempt(items, mayRepeat: mayRepeat)
            let delivered = items.indices.filter { failures[$0] == nil }
            scheduleDeletion(delivered.map { items[$0].id })
            guard !failures.isEmpty else { return }

            items = await handle(failures, of: items)
            mayRepeat = true
            if state.withLock(\.isClosed) { return }
            if !items.isEmpty { try? await Task.sleep(for: backoff.pause) }
            backoff.grow()
        }
    }

    /// Reports the messages that can never be sent, and logs the other failures.
    ///
    /// - Returns: The messages to try again.
    private func handle(_ failures: Failures, of items: [Item]) async -> [Item] {
        var remaining: [Item] = []
        for (index, error) in failures.sorted(by: { $0.key < $1.key }) {
            if error.isFinal, await reject(items[index], because: error) { continue }
            remaining.append(items[index])
        }
        if let error = failures.values.first(where: { !$0.isFinal }) {
            let messages = failures.count.counted("message")
            celery.logger.warning("processes: \(messages) could not be sent: \(error); retrying")
        }
        return remaining
    }

    /// Tries once to deliver messages that all have the same route.
    private func attempt(_ items: [Item], mayRepeat: Bool) async -> Failures {
        var signatures: [Signature] = []
        var ends: [FinalState] = []
        var revoked: [String] = []
        for (_, message) in items {
            switch message.content {
            case .task(let signature, let call):
                signatures.append(call.map { ProcessMessage.linked(signature, message.process, $0) } ?? signature)
            case .end(let result): ends.append((message.process, result))
            case .revoke(let task): revoked.append(task)
            }
        }

        if !signatures.isEmpty { return await celery.deliver(signatures, mayRepeat: mayRepeat) }
        if !ends.isEmpty { return await store(ends) }
        do {
            try await celery.control.revoke(revoked)
            return [:]
        } catch {
            return Dictionary(uniqueKeysWithValues: items.indices.map { ($0, Celery.Undelivered(reason: error)) })
        }
    }

    private func store(_ ends: [FinalState]) async -> Failures {
        await withTaskGroup(of: (Int, Celery.Undelivered?).self) { [celery] group in
            for (index, end) in ends.enumerated() {
                group.addTask {
                    do {
                        try await celery.storeFinalState(of: end.id, end.result)
                        return (index, nil)
                    } catch {
                        return (index, Celery.Undelivered(reason: error))
                    }
                }
            }

            var failures: Failures = [:]
            for await (index, failure) in group {
                failures[index] = failure
            }
            return failures
        }
    }

    /// Reports a message that can never be sent to its process, and deletes it.
    ///
    /// - Returns: Whether the process has been notified.
    private func reject(_ item: Item, because error: Celery.Undelivered) async -> Bool {
        celery.logger.error("processes: a message of process \(item.message.process) cannot be sent: \(error)")
        do {
            try await onRejection?(item.message, error.description)
            scheduleDeletion([item.id])
            return true
        } catch {
            return false
        }
    }

    // MARK: Deleting

    private func scheduleDeletion(_ ids: [Int]) {
        guard !ids.isEmpty else { return }
        let mustStart = state.withLock { $0.addSent(ids) }
        if mustStart { Task { await deleteSent() } }
    }

    /// Deletes the rows of delivered messages, until none is left.
    private func deleteSent() async {
        while true {
            let ids = state.withLock { $0.takeSent() }
            guard !ids.isEmpty else { return }
            do {
                _ = try await pool.query(
                    "DELETE FROM chard.process_messages WHERE id = ANY (\(BatchPlan.keys("bigint")))",
                    [ArrayText.of(ids)]
                )
            } catch {
                state.withLock { $0.sent += ids }
                try? await Task.sleep(for: Self.deletionRetryDelay)
                if state.withLock(\.isClosed) { return }
            }
        }
    }

    /// Waits up to five seconds for deliveries in progress.
    func close() async {
        for _ in 0..<Self.maxCloseChecks where state.withLock(\.isBusy) {
            try? await Task.sleep(for: Self.closeCheckInterval)
        }
        state.withLock { $0.isClosed = true }
        await pool.close()
    }
}

extension ProcessMessage.Content {
    /// Where a message is delivered.
    fileprivate enum Route {
        case broker, resultBackend, remoteControl
    }

    fileprivate var route: Route {
        switch self {
        case .task: .broker
        case .end: .resultBackend
        case .revoke: .remoteControl
        }
    }
}

extension Celery.Undelivered {
    fileprivate init(reason: any Error) { self.init(description: "\(reason)", isFinal: ErrorKind(reason) == .final) }
}
