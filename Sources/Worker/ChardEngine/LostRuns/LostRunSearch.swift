import ChardIO
import ChardServices
import Logging
import Synchronization

/// The background work for the records of runs: it renews this worker's, and finds those of workers that have died.
package final class LostRunSearch: EngineComponent {
    /// Asks a holder through the broker whether it is still running.
    package typealias Probe = @Sendable (_ holder: String) async throws -> Bool

    package let resources: EngineResources
    private let reporter: LostRunReporter
    private var records: RunRecords { resources.records }

    init(_ reporter: LostRunReporter) {
        resources = reporter.resources
        self.reporter = reporter
    }

    /// Runs until it is cancelled.
    package func run(isAlive: @escaping Probe) async {
        guard let store = records.store else { return }
        let lease = records.holder.lease
        // This worker may have started just after an outage.
        let pause = OutagePause(lease: lease, clock: clock, isPaused: true)
        await BackgroundLoop.run([
            BackgroundLoop("renewing the records of running tasks", every: lease / 3, for: celery, sharesWakeUps: true)
            {
                [self] _ in
                try await renew()
                return nil
            },
            BackgroundLoop(
                "looking for the tasks of dead workers",
                every: configuration.worker.leaseCheck,
                for: celery,
                sharesWakeUps: true
            ) { [self] _ in
                for (holder, names) in try await pause.search({ try await abandoned(in: store, pause) }) {
                    try await report(names, of: holder, unless: isAlive)
                }
                return nil
            },
        ])
    }

    /// Renews this worker's records. A shutdown calls it too, so that no record of an ended run stays behind.
    package func renew() async throws {
        try await records.renew { try await DeadLetterWithdrawal(resources: resources).withdraw($0) }
    }

    /// The expired records of other holders. This worker's own are deleted, without waiting for the end of a pause.
    private func abandoned(
        in store: any RunRecordStore,
        _ pause: OutagePause
    ) async throws -> [(holder: String, records: [String])] {
        // The connection reports its own outage.
        guard !records.isInBroker || broker.connection.problem == nil else {
            pause.begin()
            return []
        }
        let found = try await store.abandoned()
        if found.contains(where: { $0.holder == records.holder.name }) {
            records.noteLeftovers()
            try await renew()
        }
        return found.filter { $0.holder != records.holder.name }
    }

    private func report(_ names: [String], of holder: String, unless isAlive: Probe) async throws {
        let runs = names.compactMap(RunName.init).sorted { $0.serial < $1.serial }.compactMap { name in
            pool.consumed.first { $0.queue.name == name.queue }.map { (name: name, lane: $0) }
        }
        guard !runs.isEmpty, !isDraining else { return }
        // Where the records are in the broker, a holder that could reply would have renewed them.
        if !records.isInBroker, try await isAlive(holder) { return }

        for (name, lane) in runs where !isDraining {
            await pool.runners.uncancelled { [reporter] in await reporter.report(name, of: holder, in: lane) }
        }
    }

    private var isDraining: Bool { broker.isDraining.load(ordering: .relaxed) }
}
