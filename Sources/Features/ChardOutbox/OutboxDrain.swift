import CeleryWorker
import ChardCrypto
import ChardIO
import ChardStores
import Logging

/// The leader's work: publishes rows in order, and deletes each one after the broker's confirm.
///
/// A row that fails affects only itself or its lane. It is set aside only for an error that is certainly its own.
final class OutboxDrain {
    private struct Batch {
        let tasks: [OutboxTask]
        /// Rows that could not become messages.
        let invalid: [OutboxTable.Refusal]
        let confirms: PublishConfirms
    }

    /// A slow transaction commits rows with lower IDs than those already read, so the scan restarts this often.
    private static let batchesPerScan = 20

    private let celery: Celery
    private let table: OutboxTable
    private let lock: RelayLock
    private let status: RelayStatus
    private let interval: Duration
    private let declarations: OutboxDeclarations
    /// Batches that are published but not settled, oldest first.
    private var inFlight: [Batch] = []
    /// The previous leader may have published the rows that were created before this time.
    private var takeover = 0.0
    /// Rows that failed, but may have arrived.
    private var doubtful: Set<Int> = []
    /// Rows that reached no queue. They get one more attempt after a new declaration.
    private var returned: Set<Int> = []
    /// Rows that were unconfirmed when the broker closed the channel because of one of them.
    private var suspects: [OutboxTask] = []
    private var needsNewScan = false

    init(_ celery: Celery, _ table: OutboxTable, _ lock: RelayLock, _ status: RelayStatus, interval: Duration) {
        self.celery = celery
        self.table = table
        self.lock = lock
        self.status = status
        self.interval = interval
        declarations = OutboxDeclarations(celery)
    }

    func run() async throws {
        takeover = try await table.takeOver()
        do {
            while true {
                let start = ContinuousClock.now
                if try await scan() { continue }
                status.recover()
                // Each scan reads past the rows of held lanes. This bounds the load that many of them cause.
                let pause = status.holds.lanes.isEmpty ? .zero : min(start.duration(to: .now) * 4, .seconds(5))
                try await Task.sleep(for: max(interval, pause))
            }
        } catch {
            // The next leader would send these rows again.
            while !inFlight.isEmpty { try? await settle(inFlight.removeFirst()) }
            throw error
        }
    }

    /// Publishes from the oldest row on. Returns whether there were any rows.
    private func scan() async throws -> Bool {
        var cursor: Int?
        var held = status.holds.lanes
        needsNewScan = false
        for _ in 0..<Self.batchesPerScan {
            try Task.checkCancellation()
            var rows = try await table.rows(after: cursor ?? .min, except: held)
            if rows.isEmpty { break }
            let built = try await build(&rows)
            // The app has failed, and the lane of its row is now held.
            guard let last = rows.last else {
                cursor = cursor ?? .min
                break
            }
            cursor = last.id
            // The broker works on this batch while the previous one is deleted and the next one is read.
            inFlight.append(try await publish(rows, built: built))
            if inFlight.count > 1 { try await settle(inFlight.removeFirst()) }
            let lanes = status.holds.lanes
            // A released lane continues with its oldest row.
            if needsNewScan || !lanes.isSuperset(of: held) { break }
            held = lanes
        }
        while !inFlight.isEmpty { try await settle(inFlight.removeFirst()) }
        try await resendSuspects()
        return cursor != nil
    }

    /// Lets the app of `-A` build the first rows, and removes the others. A message must not wait for a slow app, because
    /// its expiry has begun.
    private func build(_ rows: inout [OutboxRow]) async throws -> [Result<AppMessages?, AppRefusal>]? {
        guard let app = celery.appSender else { return nil }
        let calls = rows.map { OutboxTask.appCall(for: $0, celery) }
        do {
            let built = try await app.buildFirst(of: calls[...], for: celery)
            rows.removeSubrange(built.count...)
            return built
        } catch let error as AppUnavailable {
            guard let first = calls.firstIndex(where: { $0 != nil }) else { throw error }
            // Earlier rows of that lane go first.
            if first == 0 { status.holds.hold(rows[0], after: error) }
            rows.removeSubrange(first...)
            return nil
        }
    }

    private func publish(_ rows: [OutboxRow], built: [Result<AppMessages?, AppRefusal>]?) async throws -> Batch {
        var tasks: [OutboxTask] = []
        var invalid: [OutboxTable.Refusal] = []
        tasks.reserveCapacity(rows.count)
        for (place, row) in rows.enumerated() {
            do {
                var task = try OutboxTask(row, celery, built: try built?[place].get())
                if row.created <= takeover || doubtful.contains(row.id) { task.markAsRepeat() }
                tasks.append(task)
            } catch  where !(error is SigningError) {
                invalid.append(.init(id: row.id, label: row.label, reason: "\(error)"))
            }
        }
        try await declarations.prepare(tasks)
        for built in tasks.compactMap(\.built) { try await built.publishFurtherTasks(with: celery) }
        return try await publish(tasks, invalid: invalid)
    }

    private func publish(_ tasks: [OutboxTask], invalid: [OutboxTable.Refusal] = []) async throws -> Batch {
        try lock.check()
        let timeout = celery.configuration.broker.publishTimeout
        let confirms = await celery.publisher.begin(tasks.map(\.message), timeout: timeout)
        return Batch(tasks: tasks, invalid: invalid, confirms: confirms)
    }

    private func resendSuspects() async throws {
        let tasks = suspects
        suspects = []
        for var task in tasks {
            try Task.checkCancellation()
            task.markAsRepeat()
            try await settle(try await publish([task]), isAlone: true)
        }
    }

    /// Waits for the confirms, and removes the rows that are sent or refused.
    ///
    /// - Parameter isAlone: Whether no other message was in flight.
    private func settle(_ batch: Batch, isAlone: Bool = false) async throws {
        let failures = await batch.confirms.failures.sorted { $0.index < $1.index }
        let failed = Set(failures.map(\.index))
        let sent = batch.tasks.indices.filter { !failed.contains($0) }.map { batch.tasks[$0] }
        let refused: [OutboxTable.Refusal]
        do {
            refused = try await batch.invalid + triage(failures.map { (batch.tasks[$0.index], $0.error) }, isAlone)
        } catch {
            try await finish(sent, batch.invalid)
            throw error
        }
        try await finish(sent, refused)
        status.recover()
    }

    /// Decides what happens to each task that failed.
    ///
    /// - Returns: The tasks that can never be published.
    /// - Throws: If the broker is unreachable, so that another relay can try.
    private func triage(_ failures: [(OutboxTask, BrokerError)], _ isAlone: Bool) async throws -> [OutboxTable.Refusal]
    {
        if failures.contains(where: { $0.1.endsConnection }) { _ = try await celery.checkBroker() }
        var refused: [OutboxTable.Refusal] = []
        var declared: Set<MessageTopology> = []
        for (task, var error) in failures {
            if error.isMissingDestination, returned.insert(task.row.id).inserted {
                if declared.contains(task.topology) { continue }
                guard let failure = try await declarations.declare(task.topology) else {
                    declared.insert(task.topology)
                    // The queue was deleted. Later rows must not overtake these.
                    if task.message.exchange.isEmpty { needsNewScan = true }
                    continue
                }
                if failure.isRefusal {
                    refused.append(task.refusal(failure))
                    continue
                }
                returned.remove(task.row.id)
                error = failure
            }
            if !error.isRefusal {
                doubtful.insert(task.row.id)
                status.holds.hold(task.row, after: error)
            } else if isAlone || error.isAboutOneMessage {
                refused.append(task.refusal(error))
            } else {
                doubtful.insert(task.row.id)
                suspects.append(task)
                needsNewScan = true
            }
        }
        return refused
    }

    private func finish(_ sent: [OutboxTask], _ refused: [OutboxTable.Refusal]) async throws {
        let ids = sent.map(\.row.id)
        try await table.finish(sent: ids, refused: refused)
        if !doubtful.isEmpty || !returned.isEmpty {
            let gone = ids + refused.map(\.id)
            doubtful.subtract(gone)
            returned.subtract(gone)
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

    /// For other errors that close the channel, the publisher fails all messages that may have caused it.
    fileprivate var isAboutOneMessage: Bool {
        isMissingDestination || kind == .invalid || reason.contains("message size ")
    }
}
