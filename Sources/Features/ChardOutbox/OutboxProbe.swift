import CeleryWorker
import Logging

/// Publishes one row of each held lane from time to time, and releases the lane when its queue accepts messages again.
struct OutboxProbe {
    /// Lanes are probed in turn, so a queue that never confirms must not take long.
    private static let timeout = Duration.seconds(5)
    /// If the app fails for this long and no row is sent, another relay gets the chance to lead.
    private static let appLimit = Duration.seconds(10)

    let celery: Celery
    let table: OutboxTable
    let lock: RelayLock
    let status: RelayStatus

    func run() async throws {
        // It connects on first use. A queue that never confirms would make the drain's publisher reconnect.
        let publisher = celery.broker.client(name: "chard relay probe", logger: celery.logger)
        defer { publisher.stop() }
        var failing: (since: ContinuousClock.Instant, sent: Int)?
        while true {
            try await Task.sleep(for: .milliseconds(100))
            for (lane, id) in status.holds.takeDue() {
                try Task.checkCancellation()
                do {
                    try await probe(lane, row: id, with: publisher)
                } catch let error as AppUnavailable {
                    let sent = status.sent
                    if failing?.sent != sent { failing = (.now, sent) }
                    if let failing, failing.since + Self.appLimit < .now { throw error }
                }
            }
        }
    }

    private func probe(_ lane: String, row id: Int, with publisher: any BrokerClient) async throws {
        // An operator may have deleted or changed the row.
        guard let row = try await table.row(id), row.lane == lane else { return status.holds.release(lane) }
        var built: AppMessages?
        do {
            built = try await celery.appSender?.build([OutboxTask.appCall(for: row, celery)], for: celery)[0].get()
        } catch is AppRefusal {
            return status.holds.release(lane)
        } catch let error as AppUnavailable {
            status.holds.hold(row, after: error)
            throw error
        }
        // Otherwise the drain has done this.
        if let built, status.holds.waitsForApp(lane) {
            try await celery.appSender?.declare(built.topologies, with: celery)
            try await built.publishFurtherTasks(with: celery)
        }
        guard var task = try? OutboxTask(row, celery, built: built) else { return status.holds.release(lane) }
        task.markAsRepeat()
        try lock.check()
        if let error = await publisher.failures(of: [task.message], timeout: Self.timeout).first?.error {
            // The drain decides whether to set the row aside.
            return error.isRefusal ? status.holds.release(lane) : status.holds.hold(row, after: error)
        }
        try await table.finish(sent: [id])
        status.update { $0.sent += 1 }
        status.holds.release(lane)
        if let outgoing = task.outgoing { await celery.announce([outgoing]) }
        if let built { await celery.announce([built]) }
    }
}
