import ChardAlerts
import ChardMonitorModel

extension WorkerStatus {
    /// A heartbeat is only late until two intervals and this many seconds have passed.
    private static let heartbeatGraceSeconds = 4.0

    /// Whether the worker has recently stopped sending heartbeats without shutting down. A late heartbeat does not
    /// count, nor does a worker that is only known from the history.
    func isLost(at now: Double) -> Bool {
        guard !isAlive, !isOffline, frequency > 0 else { return false }
        let silence = now - lastHeard
        return silence > 2 * frequency + Self.heartbeatGraceSeconds && silence < WorkerLostRule.memory
    }

    /// How many tasks the worker runs. Nil if it is silent without having shut down, or does not report the number.
    var running: Int? {
        if isAlive { return active.map { max(0, $0) } }
        return isOffline ? 0 : nil
    }
}

extension Monitor {
    /// The seconds after the monitor's start within which every online worker sends a heartbeat.
    private static let firstHeartbeatSeconds = 6.0

    /// The workers that send no heartbeats only because their solo pool is running a task.
    var busySoloWorkers: Set<String> {
        SilentWorkers(workers: fleet.workers, reports: inspector.known, broker: broker.picture).busy
    }

    /// Workers that neither send heartbeats nor reply, and may still be running tasks.
    var silentWorkers: [String] {
        let silent = SilentWorkers(workers: fleet.workers, reports: inspector.known, broker: broker.picture)
        let mayBeRunning = silent.workers.filter { worker in
            guard worker.isLost(at: now) else { return false }
            // RabbitMQ shows whether a worker is still connected, if its queues are known.
            let canCheckConnection = broker.redis == nil && silent.reports[worker.name] != nil
            return !canCheckConnection || !silent.queues(stillConsumedBy: worker).isEmpty
        }
        return mayBeRunning.map(\.name)
    }

    /// Workers that are there although no heartbeat shows it: busy ones with the solo pool, and those that send none
    /// but reply to commands.
    var quietWorkers: Set<String> {
        let replying = inspector.known.filter { name, report in report.missed == 0 && fleet.worker(name) == nil }
        return busySoloWorkers.union(replying.keys)
    }

    /// Whether the monitor has started too recently for the workers in its history to have sent a heartbeat.
    var mayNotHaveHeardWorkers: Bool {
        now - work.began < Self.firstHeartbeatSeconds && fleet.workers.contains { !$0.isOffline && $0.frequency == 0 }
    }

    /// Whether heartbeats cannot reach the monitor, so that silence says nothing about a worker.
    var cannotHearWorkers: Bool { fleet.deafness != nil || dependencies.isDown(.broker) }
}
