import ChardAlerts
import ChardMonitorModel

extension Dependency {
    /// The workers, by their heartbeats. `FindingRules` and `Verdict` report their problems in detail.
    static func workers(_ monitor: Monitor) -> Dependency {
        var dependency = Dependency(.workers, "Workers") {
            guard monitor.fleet.isListening else { return .unknown("The monitor has no current events.") }
            let workers = monitor.fleet.workers
            let now = monitor.now
            let alive = workers.count(where: \.isAlive)
            let busy = monitor.quietWorkers
            guard alive + busy.count > 0 else {
                return monitor.mayNotHaveHeardWorkers
                    ? .unknown("The monitor has just started, and waits for heartbeats.") : .failing("none online")
            }

            let lost = workers.count { $0.isLost(at: now) && !busy.contains($0.name) }
            let quiet = busy == monitor.busySoloWorkers ? "busy" : "without heartbeats"
            let online =
                "\(Format.count(alive)) online" + (busy.isEmpty ? "" : ", \(Format.count(busy.count)) \(quiet)")
            return lost == 0 ? .ok(online) : .degraded("\(online), \(Format.count(lost)) lost")
        }
        dependency.link = Section.workers.path
        dependency.needs = [.broker]
        dependency.isLocal = true
        return dependency
    }
}

extension WorkerStatus {
    /// Whether the worker has recently stopped sending heartbeats without shutting down. A late heartbeat does not
    /// count, nor does a worker that is only known from the history.
    func isLost(at now: Double) -> Bool {
        let silence = now - lastHeard
        return !isAlive && !isOffline && frequency > 0 && silence > 2 * frequency + 4 && silence < WorkerLostRule.memory
    }

    /// How many tasks the worker runs. Nil if it is silent without having shut down, or does not report the number.
    var running: Int? {
        if isAlive { return active.map { max(0, $0) } }
        return isOffline ? 0 : nil
    }
}

extension Monitor {
    /// The workers that send no heartbeats only because their solo pool is running a task.
    var busySoloWorkers: Set<String> {
        SilentWorkers(workers: fleet.workers, reports: inspector.known, broker: broker.picture).busy
    }

    /// Workers that neither send heartbeats nor reply, and may still be running tasks.
    var silentWorkers: [String] {
        let silent = SilentWorkers(workers: fleet.workers, reports: inspector.known, broker: broker.picture)
        return silent.workers.filter { worker in
            guard worker.isLost(at: now) else { return false }
            // RabbitMQ shows whether it is still connected.
            return broker.redis != nil || silent.reports[worker.name] == nil
                || !silent.queues(stillConsumedBy: worker).isEmpty
        }.map(\.name)
    }

    /// Workers that are there although no heartbeat shows it: busy ones with the solo pool, and those that send none
    /// but reply to commands.
    var quietWorkers: Set<String> {
        let replying = inspector.known.filter { name, report in report.missed == 0 && fleet.worker(name) == nil }
        return busySoloWorkers.union(replying.keys)
    }

    /// Whether the monitor has started too recently for the workers in its history to have sent a heartbeat.
    var mayNotHaveHeardWorkers: Bool {
        now - work.began < 6 && fleet.workers.contains { !$0.isOffline && $0.frequency == 0 }
    }

    /// Whether heartbeats cannot reach the monitor, so that silence says nothing about a worker.
    var cannotHearWorkers: Bool { fleet.deafness != nil || dependencies.isDown(.broker) }
}
