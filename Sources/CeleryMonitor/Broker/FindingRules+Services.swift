import ChardHTTP

/// Where Consul is not as it should be, or says something else than the workers' events.
extension FindingRules {
    private static let page = Section.services.path

    static func services(_ situation: Situation) -> [Finding] {
        guard let picture = situation.services else { return [] }
        if let problem = picture.problem {
            return [
                Finding(
                    severity: .warning,
                    text: "Consul does not answer.",
                    advice: "Work goes on without it, but nobody new is found and no lock there can be taken. "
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
                    text: "Consul's servers have elected no leader.",
                    advice: "Without one nothing is registered and no lock is given: start those that are missing, "
                        + "for a majority must run.",
                    link: page
                )
            ]
        }
        let missing = picture.servers.filter { !$0.isHealthy }.map(\.address)
        guard !missing.isEmpty else { return [] }
        return [
            Finding(
                severity: .warning,
                text: "Consul's server \(list(missing)) \(missing.count == 1 ? "does" : "do") not answer the others.",
                advice: "Start it again, or take it out with consul operator raft remove-peer; "
                    + "when more than half are gone, nothing can be registered.",
                link: page
            )
        ]
    }

    /// They send heartbeats, and Consul sends nobody to them.
    private static func refusedWorkers(_ picture: ServicesPicture, _ situation: Situation) -> [Finding] {
        let workers = picture.workers
        return situation.workers.filter(\.isAlive).compactMap { worker in
            guard let instance = workers[worker.name], instance.health >= .critical else { return nil }
            let output = instance.decisive?.output.split(separator: "\n").first.map { Format.short("\($0)", 200) }
            return Finding(
                severity: .warning,
                text: "\(worker.name) works, but its check in Consul is \(instance.health).",
                advice: "Look at /health of it, and whether Consul's agent reaches that address."
                    + (output.map { " It got: \($0)" } ?? ""),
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
                && situation.before[worker.name] != nil
        }
        guard !missing.isEmpty else { return [] }
        return [
            Finding(
                severity: .note,
                text: "\(list(missing.map(\.name))) work\(missing.count == 1 ? "s" : "") and "
                    + "\(missing.count == 1 ? "is" : "are") not registered in Consul.",
                advice: "A worker that was told to end leaves Consul before its last tasks have ended; "
                    + "else look at consul.url in its settings.",
                link: page
            )
        ]
    }
}
