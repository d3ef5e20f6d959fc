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

    private struct State {
        /// The number of batches in flight.
        var inFlight = 0
        /// The IDs of delivered messages whose rows are still to be deleted.
        var sent: [Int] = []
        var isDeleting = false
        var isClosed = false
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

            var remaining: [Item] = []
            for (index, error) in failures.sorted(by: { $0.key < $1.key }) {
                if error.isFinal, await reportFailure(items[index], error) { continue }
                remaining.append(items[index])
            }
            if let error = failures.values.first(where: { !$0.isFinal }) {
                celery.logger.warning(
                    "processes: \(failures.count.counted("message")) could not be sent: \(error); retrying"
                )
            }

            items = remaining
            mayRepeat = true
            if state.withLock(\.isClosed) { return }
            if !items.isEmpty { try? await Task.sleep(for: backoff.pause) }
            backoff.grow()
        }
    }

    /// Tries once to deliver messages that all have the same route.
    ///
    /// - Returns: The error of each message that was not delivered, by its index.
    private func attempt(_ items: [Item], mayRepeat: Bool) async -> [Int: Celery.Undelivered] {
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

    private func store(_ ends: [FinalState]) async -> [Int: Celery.Undelivered] {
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

            var failures: [Int: Celery.Undelivered] = [:]
            for await (index, failure) in group {
                failures[index] = failure
            }
            return failures
        }
    }

    /// Reports a message that can never be sent to its process, and deletes it.
    ///
    /// - Returns: Whether the process has been notified.
    private func reportFailure(_ item: Item, _ error: Celery.Undelivered) async -> Bool {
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
        let mustStart = state.withLock { state in
            state.sent += ids
            defer { state.isDeleting = true }
            return !state.isDeleting
        }
        if mustStart { Task { await deleteSent() } }
    }

    /// Deletes the rows of delivered messages, until none is left.
    private func deleteSent() async {
        while true {
            let ids = state.withLock { state in
                defer { state.sent = [] }
                state.isDeleting = !state.sent.isEmpty
                return state.sent
            }
            guard !ids.isEmpty else { return }
            do {
                _ = try await pool.query(
                    "DELETE FROM chard.process_messages WHERE id = ANY (\(BatchPlan.keys("bigint")))",
                    [ArrayText.of(ids)]
                )
            } catch {
                state.withLock { $0.sent += ids }
                try? await Task.sleep(for: .milliseconds(500))
                if state.withLock(\.isClosed) { return }
            }
        }
    }

    /// Waits up to five seconds for deliveries in progress.
    func close() async {
        for _ in 0..<1000 where state.withLock({ $0.inFlight > 0 || $0.isDeleting }) {
            try? await Task.sleep(for: .milliseconds(5))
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
