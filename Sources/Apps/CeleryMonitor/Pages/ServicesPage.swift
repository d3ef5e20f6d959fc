import CeleryWorker
import ChardAlerts
import ChardConsul
import ChardHistory
import ChardMonitorModel

/// What Consul knows: services, their instances and checks, who leads, and where the workers' events say otherwise.
struct ServicesPage: Page {
    struct Model: Sendable {
        var isConfigured: Bool
        var agent: String?
        var asOf: FormattedTime?
        var problem: String?
        var advice: String?
        var findings: [FindingRow]
        var figures: [Figure]
        var groups: [ServiceGroup]
        var leaders: [Leader]
        var leadersProblem: String?
        var servers: [Server]
    }

    struct Leader: Sendable {
        var leads: String
        var leaderText: String
        var leaderKind: String
        var since: FormattedTime?
        var place: String
        var lockKey: String?
    }

    struct Server: Sendable {
        var serverAddress: String
        var serverName: String
        var serverState: String
        var serverKind: String
        var role: String
        var serverVersion: String
    }

    static let path = "/services"
    static let template = "services"
    static let section: Section? = .services

    init(_ request: PageRequest) throws(PageError) {}

    var topics: Set<Topic> { [.services, .workers] }

    func model(_ monitor: Monitor) async throws -> Model {
        let (picture, agent, now) = (monitor.services.picture, monitor.services.agent, Format.now)
        let workers = Dictionary(monitor.fleet.workers.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
        let disagreements = await CeleryMonitor.findings(monitor).filter { $0.link == Self.path }
        return Model(
            isConfigured: agent != nil,
            agent: agent,
            asOf: Format.time(picture.time > 0 ? picture.time : nil, now: now),
            problem: picture.problem.map { _ in "Consul is unavailable." },
            advice: picture.problem.map { reason in
                picture.time > 0
                    ? "Showing its last response, from \(Format.ago(now - picture.time)). Reason: \(reason)"
                    : "Start the Consul agent, or check consul.url. Reason: \(reason)"
            },
            findings: picture.problem == nil ? disagreements.map(FindingRow.init) : [],
            figures: picture.time > 0 ? Self.figures(picture) : [],
            groups: picture.services.map { ServiceGroup($0, workers: workers, now: now) },
            leaders: picture.leaders.map { Self.leader($0, now) } + (try await scaler(monitor, picture, now)),
            leadersProblem: picture.leadersProblem,
            servers: picture.servers.map { Self.server($0, hasLeader: picture.hasLeader) }
        )
    }

    private static func figures(_ picture: ServicesPicture) -> [Figure] {
        let instances = picture.services.reduce(0) { $0 + $1.instances.count }
        let ill = instances - picture.services.reduce(0) { $0 + $1.healthy }
        let dead = picture.services.filter { $0.healthy == 0 }
        let answering = picture.servers.count(where: \.isHealthy)
        return [
            Figure("Services", Format.count(picture.services.count), under: Format.number(instances, "instance")),
            Figure(
                "Unhealthy",
                Format.count(ill),
                under: dead.first.map { "\($0.name) has no healthy instance" } ?? (ill == 0 ? "all checks pass" : ""),
                kind: !dead.isEmpty ? "critical" : ill > 0 ? "warning" : ""
            ),
            Figure(
                "Leaders",
                Format.count(picture.leaders.count { $0.holder != nil }),
                under: "of \(Format.number(picture.leaders.count, "election"))"
            ),
            Figure(
                "Consul servers",
                "\(answering) / \(picture.servers.count)",
                under: picture.hasLeader ? "with a leader" : "no leader",
                kind: !picture.hasLeader ? "critical" : answering < picture.servers.count ? "warning" : ""
            ),
        ]
    }

    /// The autoscaler that leads by a lock in Redis, by its own word.
    private func scaler(_ monitor: Monitor, _ picture: ServicesPicture, _ now: Double) async throws -> [Leader] {
        guard !picture.leaders.contains(where: { $0.name == "autoscaler" }),
            let first = try await monitor.history.autoscalers().first, first.isLeader, first.isAlive(at: now)
        else { return [] }
        return [
            Leader(
                leads: "autoscaler",
                leaderText: first.name,
                leaderKind: "good",
                since: nil,
                place: "self-reported",
                lockKey: nil
            )
        ]
    }

    private static func leader(_ record: LeaderRecord, _ now: Double) -> Leader {
        Leader(
            leads: record.name,
            leaderText: record.holder ?? "none",
            leaderKind: record.holder == nil ? "off" : "good",
            since: Format.time(record.since, now: now),
            place: record.isInConsul ? "Consul" : record.isLease ? "Kubernetes" : "Redis",
            lockKey: record.key
        )
    }

    private static func server(_ server: ServicesPicture.Server, hasLeader: Bool) -> Server {
        Server(
            serverAddress: server.address,
            serverName: server.instance?.consul.node ?? "not registered",
            serverState: server.isHealthy ? "reachable" : "unreachable",
            serverKind: server.isHealthy ? "good" : "critical",
            role: server.isLeader ? "leader" : hasLeader ? "follower" : "no leader elected",
            serverVersion: server.instance?.consul.meta["version"] ?? "–"
        )
    }
}
