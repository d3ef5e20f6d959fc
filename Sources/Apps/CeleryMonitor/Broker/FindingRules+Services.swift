import ChardAlerts
import ChardConsul
import ChardIO
import ChardMonitorModel

/// Where Consul is not as it should be, or says something else than the workers' events.
extension FindingRules {
    private static let page = Section.services.path

    static func services(_ situation: Situation) -> [Finding] {
        guard let picture = situation.services else { return [] }
        if let problem = picture.problem {
            return [
                Finding(
                    severity: .warning,
                    text: "Consul is unavailable.",
                    advice: "Tasks still run, but service discovery and Consul locks do not work. "
                        + "Reason: \(problem)",
                    link: page
                )
            ]
        }
        return consulServers(picture) + refusedWorkers(picture, situation) + unregistered(picture, situation)
    }

    private static func consulServers(_ picture: ServicesPicture) -> [Finding] {
        guard picture.hasLeader else {
            return [
                Finding(
                    severity: .critical,
                    text: "Consul has no leader.",
                    advice: "Registrations and locks fail without a leader. Start the missing servers "
                        + "to restore a majority.",
                    link: page
                )
            ]
        }
        let missing = picture.servers.filter { !$0.isHealthy }.map(\.address)
        guard !missing.isEmpty else { return [] }
        return [
            Finding(
                severity: .warning,
                text: "Consul \(missing.count == 1 ? "server" : "servers") \(list(missing)) "
                    + "\(missing.count == 1 ? "is" : "are") unreachable.",
                advice: "Restart each server, or remove it with consul operator raft remove-peer. "
                    + "Registrations fail if Consul loses its majority.",
                link: page
            )
        ]
    }

    /// They send heartbeats, and Consul sends nobody to them.
    private static func refusedWorkers(_ picture: ServicesPicture, _ situation: Situation) -> [Finding] {
        let workers = picture.workers
        return situation.workers.filter(\.isAlive).compactMap { worker in
            guard let instance = workers[worker.name], instance.health >= .critical else { return nil }
            let output = instance.decisive?.output.splitLines().first.map { Format.short("\($0)", 200) }
            return Finding(
                severity: .warning,
                text: "\(worker.name) is running, but its Consul health check is \(instance.health).",
                advice: "Check its /health endpoint, and that the Consul agent can reach it."
                    + (output.map { " Check output: \($0)" } ?? ""),
                link: page
            )
        }
    }

    /// Where some workers register, all of Chard's should. Those that have just begun are given time.
    private static func unregistered(_ picture: ServicesPicture, _ situation: Situation) -> [Finding] {
        let (workers, alive) = (picture.workers, situation.workers.filter(\.isAlive))
        guard alive.contains(where: { workers[$0.name] != nil }) else { return [] }
        let missing = alive.filter { worker in
            workers[worker.name] == nil && worker.software?.hasPrefix("chard ") == true
                && situation.now - worker.firstHeard > 15
        }
        guard !missing.isEmpty else { return [] }
        return [
            Finding(
                severity: .note,
                text: "\(list(missing.map(\.name))) \(missing.count == 1 ? "is" : "are") running but "
                    + "not registered in Consul.",
                advice: "A worker that is shutting down deregisters before its last tasks finish. "
                    + "Otherwise, check its consul.url setting.",
                link: page
            )
        ]
    }
}
