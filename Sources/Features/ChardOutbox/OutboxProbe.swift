import CeleryWorker
import Logging

/// Publishes one row of each held destination from time to time, and releases the destination when its queue accepts
/// messages again.
struct OutboxProbe {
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

        var appOutage: (since: ContinuousClock.Instant, sent: Int)?
        while true {
            try await Task.sleep(for: Self.pollInterval)
            for (destination, id) in status.holds.takeDueProbes() {
                try Task.checkCancellation()
                do {
                    try await probe(destination, row: id, with: publisher)
                } catch let error as AppUnavailable {
                    let sent = status.sent
                    if appOutage?.sent != sent { appOutage = (since: .now, sent: sent) }
                    if let appOutage, appOutage.since + Self.appTimeout < .now { throw error }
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

        var built: AppMessages?
        do {
            built = try await celery.appSender?.build([OutboxTask.appCall(for: row, celery)], for: celery)[0].get()
        } catch is AppRefusal {
            return status.holds.release(destination)
        } catch let error as AppUnavailable {
            status.holds.hold(row, after: error)
            throw error
        }
        // If the destination is held for another reason, the drain has already declared the queues and sent the further
        // tasks.
        if let built, status.holds.waitsForApp(destination) {
            try await celery.appSender?.declare(built.topologies, with: celery)
            try await built.publishFurtherTasks(with: celery)
        }

        guard var task = try? OutboxTask(row, celery, built: built) else { return status.holds.release(destination) }
        task.markAsRepeat()
        try lock.check()
        if let error = await publisher.failures(of: [task.message], timeout: Self.timeout).first?.error {
            if error.isRefusal {
                // The drain decides whether to reject the row.
                status.holds.release(destination)
            } else {
                status.holds.hold(row, after: error)
            }
            return
        }

        try await table.finish(sent: [id])
        status.update { $0.sent += 1 }
        status.holds.release(destination)
        if let outgoing = task.outgoing { await celery.announce([outgoing]) }
        if let built { await celery.announce([built]) }
    }
}
