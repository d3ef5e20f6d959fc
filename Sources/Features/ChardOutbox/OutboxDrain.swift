import CeleryWorker
import ChardCrypto
import ChardIO
import ChardStores
import Logging

/// The work of the leading relay: it publishes the rows of the outbox in order, and deletes each row once the broker
/// has confirmed its message.
///
/// A row that fails affects only itself or its destination (see ``OutboxHolds``). It is moved to `chard.outbox_refused`
/// only for an error that the row itself has certainly caused.
final class OutboxDrain {
    /// For each row, the messages that the Python app has built. They are nil if the app does not build that task.
    private typealias AppResults = [Result<AppMessages?, AppRefusal>]

    /// Tasks that were published together.
    private struct Batch {
        let tasks: [OutboxTask]
        /// Rows that could not become messages.
        let invalid: [OutboxTable.Refusal]
        let confirms: PublishConfirms
    }

    private struct PublishFailure {
        let task: OutboxTask
        let error: BrokerError
    }

    /// What the drain does about a task that has failed.
    private enum Recovery {
        /// The row stays in the outbox for the next scan.
        case retry
        case reject(OutboxTable.Refusal)
        /// A new declaration does not help, so the task has failed with this error.
        case unresolved(BrokerError)
    }

    /// A slow transaction commits rows with lower IDs than those already read, so the scan restarts this often.
    private static let batchesPerScan = 20
    /// While a destination is held, the delay between two scans is this many times the duration of a scan.
    private static let heldDelayFactor = 4
    private static let maxHeldDelay = Duration.seconds(5)

    private let celery: Celery
    private let table: OutboxTable
    private let lock: RelayLock
    private let status: RelayStatus
    private let interval: Duration
    private let declarations: OutboxDeclarations
    /// Batches that are published but not settled, oldest first.
    private var inFlight: [Batch] = []
    /// When this relay became the leader, in seconds since 1970. The previous leader may have published older rows.
    private var takeoverTime = 0.0
    /// The IDs of rows whose publication failed, although their messages may have arrived.
    private var possiblyDelivered: Set<Int> = []
    /// The IDs of rows whose messages reached no queue. They get one more attempt after a new declaration.
    private var returned: Set<Int> = []
    /// Tasks that were unconfirmed when the broker closed the channel because of one of them.
    private var suspects: [OutboxTask] = []
    /// Whether the current scan must stop, so that later rows do not overtake a row that is published again.
    private var needsNewScan = false

    init(celery: Celery, table: OutboxTable, lock: RelayLock, status: RelayStatus, interval: Duration) {
        self.celery = celery
        self.table = table
        self.lock = lock
        self.status = status
        self.interval = interval
        declarations = OutboxDeclarations(celery)
    }

    /// Publishes rows until the task is cancelled, the lock expires, or the database or the broker fails.
    func run() async throws {
        takeoverTime = try await table.takeOver()
        do {
            while true {
                let start = ContinuousClock.now
                if try await scan() { continue }
                status.recover()
                try await Task.sleep(for: delay(afterScanOf: start.duration(to: .now)))
            }
        } catch {
            // The next leader would publish these rows again, so as many as possible are deleted first.
            while !inFlight.isEmpty {
                try? await settle(inFlight.removeFirst())
            }
            throw error
        }
    }

    /// The delay after a scan that found no rows.
    ///
    /// Each scan reads past the rows of held destinations. A longer delay bounds the load that many such rows cause.
    private func delay(afterScanOf scanDuration: Duration) -> Duration {
        guard !status.holds.destinations.isEmpty else { return interval }
        return max(interval, min(scanDuration * Self.heldDelayFactor, Self.maxHeldDelay))
    }

    // MARK: Publishing

    /// Publishes several batches, starting with the oldest row.
    ///
    /// - Returns: Whether there were any rows to publish.
    private func scan() async throws -> Bool {
        var hasReadRows = false
        var lastID = Int.min
        var skipped = status.holds.destinations
        needsNewScan = false

        for _ in 0..<Self.batchesPerScan {
            try Task.checkCancellation()
            var rows = try await table.rows(after: lastID, except: skipped)
            if rows.isEmpty { break }
            hasReadRows = true

            let built = try await buildWithApp(&rows)
            // No row is left if the app has failed on the first one, whose destination is now held.
            guard let lastRow = rows.last else { break }
            lastID = lastRow.id

            // The broker works on this batch while the previous one is deleted and the next one is read.
            inFlight.append(try await publish(rows: rows, built: built))
            if inFlight.count > 1 { try await settle(inFlight.removeFirst()) }

            // A destination that was released must continue with its oldest row, which takes a new scan.
            let held = status.holds.destinations
            if needsNewScan || !held.isSuperset(of: skipped) { break }
            skipped = held
        }

        while !inFlight.isEmpty {
            try await settle(inFlight.removeFirst())
        }
        try await resendSuspects()
        return hasReadRows
    }

    /// Lets the Python app of `-A` build the messages of the first rows, and removes the other rows from `rows`.
    ///
    /// A message must not wait while a slow app builds the rest of the batch, because its expiry has begun.
    ///
    /// - Returns: nil if there is no app, or if it is unavailable. The rows that remain then do not need it.
    private func buildWithApp(_ rows: inout [OutboxRow]) async throws -> AppResults? {
        guard let app = celery.appSender else { return nil }
        let calls = rows.map { OutboxTask.appCall(for: $0, celery) }
        do {
            let built = try await app.buildFirst(of: calls[...], for: celery)
            rows.removeSubrange(built.count...)
            return built
        } catch let error as AppUnavailable {
            guard let firstAppRow = calls.firstIndex(where: { $0 != nil }) else { throw error }
            // Earlier rows may have the same destination, so it is held only once they are published.
            if firstAppRow == 0 { status.holds.hold(rows[0], after: error) }
            rows.removeSubrange(firstAppRow...)
            return nil
        }
    }

    /// Turns rows into tasks, declares their queues and starts publishing them.
    private func publish(rows: [OutboxRow], built: AppResults?) async throws -> Batch {
        var tasks: [OutboxTask] = []
        var invalid: [OutboxTable.Refusal] = []
        tasks.reserveCapacity(rows.count)
        for (index, row) in rows.enumerated() {
            do {
                var task = try OutboxTask(row, celery, built: try built?[index].get())
                if row.created <= takeoverTime || possiblyDelivered.contains(row.id) { task.markAsRepeat() }
                tasks.append(task)
            } catch let error as SigningError {
                // The row is not at fault, so it must not be rejected.
                throw error
            } catch {
                invalid.append(OutboxTable.Refusal(id: row.id, label: row.label, reason: "\(error)"))
            }
        }

        try await declarations.prepare(tasks)
        for messages in tasks.compactMap(\.built) {
            try await messages.publishFurtherTasks(with: celery)
        }
        return try await beginPublishing(tasks, invalid: invalid)
    }

    /// Starts publishing tasks, and does not wait for their confirms.
    private func beginPublishing(_ tasks: [OutboxTask], invalid: [OutboxTable.Refusal] = []) async throws -> Batch {
        try lock.check()
        let timeout = celery.configuration.broker.publishTimeout
        let confirms = await celery.publisher.begin(tasks.map(\.message), timeout: timeout)
        return Batch(tasks: tasks, invalid: invalid, confirms: confirms)
    }

    /// Publishes the suspects one at a time, which shows which of them the broker rejects.
    private func resendSuspects() async throws {
        let tasks = suspects
        suspects = []
        for var task in tasks {
            try Task.checkCancellation()
            task.markAsRepeat()
            try await settle(try await beginPublishing([task]), isAlone: true)
        }
    }

    // MARK: Settling

    /// Waits for the confirms of a batch, and removes the rows that were sent or rejected from the outbox.
    ///
    /// - Parameter isAlone: Whether no other message was in flight.
    private func settle(_ batch: Batch, isAlone: Bool = false) async throws {
        let errors = await batch.confirms.failures.sorted { $0.index < $1.index }
        let failedIndexes = Set(errors.map(\.index))
        let failures = errors.map { PublishFailure(task: batch.tasks[$0.index], error: $0.error) }
        let sent = batch.tasks.indices.filter { !failedIndexes.contains($0) }.map { batch.tasks[$0] }

        let refused: [OutboxTable.Refusal]
        do {
            refused = try await batch.invalid + resolve(failures, isAlone: isAlone)
        } catch {
            try await removeRows(sent: sent, refused: batch.invalid)
            throw error
        }
        try await removeRows(sent: sent, refused: refused)
        status.recover()
    }

    /// Decides what happens to each task that failed.
    ///
    /// - Returns: The tasks that can never be published.
    /// - Throws: If the broker is unreachable, so that another relay can try.
    private func resolve(_ failures: [PublishFailure], isAlone: Bool) async throws -> [OutboxTable.Refusal] {
        if failures.contains(where: \.error.endsConnection) { _ = try await celery.checkBroker() }

        var refused: [OutboxTable.Refusal] = []
        var declared: Set<MessageTopology> = []
        for failure in failures {
            switch try await redeclareIfMissing(after: failure, declared: &declared) {
            case .retry:
                continue
            case .reject(let refusal):
                refused.append(refusal)
            case .unresolved(let error):
                if let refusal = holdOrReject(failure.task, after: error, isAlone: isAlone) { refused.append(refusal) }
            }
        }
        return refused
    }

    /// Declares the task's queue or exchange again if it may have been deleted. Each row gets one such attempt.
    ///
    /// - Parameter declared: What has been declared for earlier tasks of the same batch.
    private func redeclareIfMissing(
        after failure: PublishFailure,
        declared: inout Set<MessageTopology>
    ) async throws -> Recovery {
        let task = failure.task
        guard failure.error.isMissingDestination, returned.insert(task.row.id).inserted else {
            return .unresolved(failure.error)
        }
        if declared.contains(task.topology) { return .retry }

        if let error = try await declarations.declare(task.topology) {
            if error.isRefusal { return .reject(task.refusal(error)) }
            // A temporary error does not use up the row's attempt.
            returned.remove(task.row.id)
            return .unresolved(error)
        }

        declared.insert(task.topology)
        // Later rows for the same queue must not overtake this one.
        if task.message.exchange.isEmpty { needsNewScan = true }
        return .retry
    }

    /// Holds the destination after a temporary error. After a permanent one, rejects the task or makes it a suspect.
    ///
    /// - Returns: A refusal if the task itself has certainly caused a permanent error.
    private func holdOrReject(_ task: OutboxTask, after error: BrokerError, isAlone: Bool) -> OutboxTable.Refusal? {
        guard error.isRefusal else {
            possiblyDelivered.insert(task.row.id)
            status.holds.hold(task.row, after: error)
            return nil
        }
        if isAlone || error.isAboutOneMessage { return task.refusal(error) }

        possiblyDelivered.insert(task.row.id)
        suspects.append(task)
        needsNewScan = true
        return nil
    }

    /// Deletes the sent rows, moves the rejected ones, and reports both.
    private func removeRows(sent: [OutboxTask], refused: [OutboxTable.Refusal]) async throws {
        let ids = sent.map(\.row.id)
        try await table.finish(sent: ids, refused: refused)
        if !possiblyDelivered.isEmpty || !returned.isEmpty {
            let removed = ids + refused.map(\.id)
            possiblyDelivered.subtract(removed)
            returned.subtract(removed)
        }

        status.update {
            $0.sent += ids.count
            $0.refused += refused.count
        }
        for row in refused {
            celery.logger.error(
                "relay: \(row.label) cannot be published and was moved to chard.outbox_refused: \(row.reason)"
            )
        }
        await celery.announce(sent.lazy.compactMap(\.outgoing))
        await celery.announce(sent.compactMap(\.built))
    }
}

extension BrokerError {
    fileprivate var isMissingDestination: Bool {
        kind == .unroutable || isMissingExchange
    }

    /// Whether the error names the message that caused it. For other errors that close the channel, the publisher fails
    /// all messages that may have caused it.
    fileprivate var isAboutOneMessage: Bool {
        isMissingDestination || kind == .invalid || reason.contains("message size ")
    }
}
