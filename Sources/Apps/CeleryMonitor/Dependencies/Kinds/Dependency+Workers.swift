import ChardAlerts
import ChardMonitorModel

extension Dependency {
    /// The workers, by their heartbeats. `FindingRules` and `Verdict` report their problems in detail.
    static func workers(_ monitor: Monitor) -> Dependency {
        var dependency = Dependency(.workers, "Workers") {
            guard monitor.fleet.isListening else { return .unknown("The monitor is not receiving events.") }
            let (workers, now) = (monitor.fleet.workers, monitor.now)
            let alive = workers.count(where: \.isAlive)
            let busy = monitor.busySoloWorkers
            guard alive + busy.count > 0 else { return .failing("none online") }
            let lost = workers.count { $0.isLost(at: now) && !busy.contains($0.name) }
            let online = "\(Format.count(alive)) online" + (busy.isEmpty ? "" : ", \(Format.count(busy.count)) busy")
            return lost == 0 ? .ok(online) : .degraded("\(online), \(Format.count(lost)) lost")
        }
        (dependency.link, dependency.needs, dependency.isLocal) = (Section.workers.path, [.broker], true)
        return dependency
    }
}

extension WorkerStatus {
    /// Whether it has recently stopped sending heartbeats without shutting down. A late heartbeat does not count, nor
    /// does a worker that is only known from the history.
    func isLost(at now: Double) -> Bool {
        let silence = now - lastHeard
        return !isAlive && !isOffline && frequency > 0 && silence > 2 * frequency + 4 && silence < WorkerLostRule.memory
    }
}

extension Monitor {
    var busySoloWorkers: Set<String> {
        SilentWorkers(workers: fleet.workers, reports: inspector.known, broker: broker.picture).busy
    }

    /// Whether heartbeats cannot reach the monitor, so that silence says nothing about a worker.
    var cannotHearWorkers: Bool { fleet.deafness != nil || dependencies.isDown(.broker) }
}
