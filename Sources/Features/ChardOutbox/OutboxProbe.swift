import CeleryWorker
import Logging

/// Publishes one row of each held destination from time to time, and releases the destination when its queue accepts
/// messages again.
struct OutboxProbe {
    /// A period in which the app was unavailable and the relay sent no row.
    private struct AppOutage {
        let start = ContinuousClock.now
        /// The number of rows that the relay had sent at the start.
        let sentRows: Int

        var isTooLong: Bool { start + OutboxProbe.appTimeout < .now }
    }

    /// Destinations are probed one after another, so a queue that never confirms must not take long.
    private static let timeout = Duration.seconds(5)
    /// If the app fails for this long and no row is sent, another relay gets the chance to lead.
    private static let appTimeout = Duration.seconds(10)
    private static let pollInterval = Duration.milliseconds(100)

    let celery: Celery
    let table: OutboxTable
    let lock: RelayLock
    let status: RelayStatus

    /// Probes until the task is cancelled, the lock expires, or the app has been unavailable for `appTimeout`.
    func run() async throws {
        // The probe has its own client, because a queue that never confirms would make the drain's publisher reconnect.
        // The client connects on first use.
        let publisher = celery.broker.client(name: "chard relay probe", logger: celery.logger)
        defer { publisher.stop() }

        var appOutage: AppOutage?
        while true {
            try await Task.sleep(for: Self.pollInterval)
            for (destination, id) in status.holds.takeDueProbes() {
                try Task.checkCancellation()
                do {
                    try await probe(destination, row: id, with: publisher)
                } catch let error as AppUnavailable {
                    // A row that was sent meanwhile shows that the relay is of use, so the outage starts anew.
                    let sentRows = status.sent
                    if appOutage?.sentRows != sentRows { appOutage = AppOutage(sentRows: sentRows) }
                    if let appOutage, appOutage.isTooLong { throw error }
                }
            }
        }
    }

    /// Publishes the row, and releases its destination unless the error is temporary again.
    private func probe(_ destination: String, row id: Int, with publisher: any BrokerClient) async throws {
        // An operator may have deleted or changed the row.
        guard let row = try await table.row(id), row.destination == destination else {
            return status.holds.release(destination)
        }

        // The drain decides whether to reject a row that is invalid, or that the broker refuses.
        guard var task = try await prepareTask(for: row) else { return status.holds.release(destination) }
        task.markAsRepeat()
        try lock.check()

        guard let error = await publisher.failures(of: [task.message], timeout: Self.timeout).first?.error else {
            return try await finish(task)
        }
        if error.isRefusal {
            status.holds.release(destination)
        } else {
            status.holds.hold(row, after: error)
        }
    }

    /// Builds the row's task. If the app is still unavailable, it holds the destination again and throws.
    ///
    /// - Returns: nil if the row cannot become a message.
    private func prepareTask(for row: OutboxRow) async throws -> OutboxTask? {
        let built: AppMessages?
        do {
            built = try await celery.appSender?.build([OutboxTask.appCall(for: row, celery)], for: celery)[0].get()
        } catch is AppRefusal {
            return nil
        } catch let error as AppUnavailable {
            status.holds.hold(row, after: error)
            throw error
        }

        // If the destination is held for another reason, the drain has already declared the queues and sent the further
        // tasks.
        if let built, status.holds.waitsForApp(row.destination) {
            try await celery.appSender?.declare(built.topologies, with: celery)
            try await built.publishFurtherTasks(with: celery)
        }
        return try? OutboxTask(row, celery, built: built)
    }

    /// Deletes the row of a confirmed task, releases its destination and sends its events.
    private func finish(_ task: OutboxTask) async throws {
        try await table.finish(sent: [task.row.id])
        status.update { $0.sent += 1 }
        status.holds.release(task.row.destination)
        if let outgoing = task.outgoing { await celery.announce([outgoing]) }
        if let built = task.built { await celery.announce([built]) }
    }
}
