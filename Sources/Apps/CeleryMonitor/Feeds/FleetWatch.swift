import CeleryWorker
import ChardHistory
import ChardMonitorModel

/// Looks after the workers: writes them down, forgets the long dead, and marks the tasks of those that are gone.
struct FleetWatch: Sendable {
    /// How often workers are written down; what a killed monitor loses of it is when they were heard of last.
    private static let writeInterval = 20.0

    let monitor: Monitor

    func run() async {
        let (history, fleet, clock) = (monitor.history, monitor.fleet, monitor.celery.clock)
        var written = clock.seconds
        while !Task.isCancelled {
            try? await clock.sleep(for: .seconds(2))
            do {
                let hasChanged = try await takeChanges()
                if hasChanged { monitor.changes.announce(.workers) }
                let annotations = fleet.annotations()
                guard history.isWriter else { continue }
                try await history.annotate(annotations)
                let now = clock.seconds
                // A goodbye is written at once: who was not heard to leave counts as lost after a restart.
                if hasChanged || now - written > Self.writeInterval {
                    try await history.remember(fleet.touched())
                    written = now
                }
                let age = Double(monitor.settings.history.forgetWorkersAfter.components.seconds)
                try await history.forget(fleet.forget(silentFor: age))
            } catch {
                monitor.logger.debug("cannot refresh worker status: \(error)")
            }
        }
    }

    func takeChanges() async throws -> Bool {
        let (all, history, now) = (monitor.fleet.changes(), monitor.history, monitor.now)
        var idle: [String: Double] = [:]
        for (worker, change) in all {
            switch change {
            case .died(let death): try await monitor.markLostTasks(of: worker, after: death)
            case .gone: try await history.loseSight(of: worker, before: .greatestFiniteMagnitude, now: now)
            case .restarted(let time): try await history.loseSight(of: worker, before: time, now: now)
            case .survived(let since): try await history.unmarkLost(with: worker, since: since)
            case .back: break
            case .idle(let time): idle[worker] = time
            }
        }
        // It may have told of a start just after it had counted.
        let running = idle.isEmpty ? [:] : try await history.runningWork(now: now)
        for (worker, time) in idle where running[worker] != nil {
            try await monitor.markLostTasks(of: worker)
            try await history.loseSight(of: worker, before: time - 10, startedOnly: true)
        }
        return all.contains { if case .idle = $0.change { false } else { true } }
    }
}
