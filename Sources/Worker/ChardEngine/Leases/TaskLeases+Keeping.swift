import CeleryProtocol
import ChardIO
import ChardServices
import ChardStores
import Logging
import Synchronization

/// What a worker does for leases beside running tasks: it renews its own, and looks for those that have lapsed.
extension TaskLeases {
    /// Renews leases and looks for lapsed ones, until it is cancelled.
    package func keep() async {
        guard let leases = store else { return warnOfMissingLeases() }
        let pause = OutagePause(lease: leases.duration, clock: clock)
        let loops = [
            BackgroundLoop("renewing leases", every: leases.duration / 3, for: celery, sharesWakeUps: true) {
                [self] _ in
                try await renewAll(leases)
                return nil
            },
            BackgroundLoop(
                "looking for expired leases",
                every: configuration.worker.leaseCheck,
                for: celery,
                sharesWakeUps: true
            ) { [self] _ in
                try await moveLapsed(leases, pause)
                return nil
            },
        ]
        await BackgroundLoop.run(loops)
    }

    private func warnOfMissingLeases() {
        let names = Set(pool.lanes.all.flatMap { $0.tasks.values.filter(\.rules.isLeased).map(\.task.name) }).sorted()
        guard !names.isEmpty, celery.stores == nil else { return }
        logger.warning(
            "leases need Redis; without it the messages of \(names.joined(separator: ", ")) stay unacknowledged while they run"
        )
    }

    // MARK: Renewing

    private func renewAll(_ leases: any LeaseLedger) async throws {
        let runs = runs.running.all.filter { $0.delivery.hold?.isHeld == true }
        try await withThrowingTaskGroup { group in
            for run in runs {
                guard let hold = run.delivery.hold else { continue }
                group.addTask { try await self.renew(hold, run, leases) }
            }
            try await group.waitForAll()
        }
    }

    /// A Redis that does not answer is no reason to stop: while it is away, nobody can take the lease.
    private func renew(_ hold: LeaseHold, _ run: TaskRun, _ leases: any LeaseLedger) async throws {
        switch try await leases.renew(hold.lease) {
        case .renewed: return
        case .lost: if !hold.isReleasing.load(ordering: .acquiring) { runs.loseLease(run) }
        case .unknown:
            logger.warning("Redis has lost the lease of \(run.message.label); restoring it")
            guard hold.isHeld else { return }
            let isIDReused = run.state.withLock { $0.isIDReused }
            if try await !leases.restore(request(hold, run), starts: hold.starts, isIDReused: isIDReused) {
                runs.loseLease(run)
            }
        }
    }

    // MARK: Watching

    /// Enqueues again what workers have left behind that died, hang, or are cut off.
    private func moveLapsed(_ leases: any LeaseLedger, _ pause: OutagePause) async throws {
        var failure: (any Error)?
        // Others see to it; this worker's publisher is about to close.
        guard !broker.isDraining.load(ordering: .relaxed), store != nil else { return }
        for lane in pool.consumed where lane.hasLeases {
            let queue = lane.queue.name
            do {
                let entries = try await pause.search { try await leases.due(queue) }
                for entry in entries { try await move(entry, queue, leases) }
            } catch {
                pause.begin()
                failure = error
            }
        }
        if let failure { throw failure }
    }

    private func move(_ entry: Lease, _ queue: String, _ leases: any LeaseLedger) async throws {
        let claim = try await leases.claimLapsed(entry)
        switch claim {
        case .claimed(_, let starts, _, let worker):
            try await requeue(claim, entry, leases)
            logger.warning(
                """
                the lease of task \(entry.taskID) has expired (\(worker), start \(starts)); returning its message to \
                queue \(queue)
                """
            )
        case .notLapsed(let expiry): try await leases.postpone(entry, until: expiry)
        case .nothing: try await leases.unlist(entry)
        }
    }
}
