import CeleryWorker
import ChardConsul
import ChardIO
import ChardMonitorModel
import ChardServices
import Synchronization

/// Asks Consul again and again what it knows, and who leads, and keeps the newest answer. While Consul is away, what it
/// said last stays.
final class ServicesWatch: Sendable {
    private struct State {
        var picture = ServicesPicture()
        var memory = CheckMemory()
    }

    private let celery: Celery
    private let client: ConsulClient?
    private let interval: Duration
    private let changes: ChangeHub
    private let state = Mutex(State())
    /// An answer that takes longer comes too late for the next look.
    private static let patience = Duration.seconds(5)
    /// Services that are asked for at most: a Consul may serve a whole company.
    static let mostServices = 300

    /// - Throws: `ServiceError`, when a file that `consul` names can't be read.
    init(celery: Celery, settings: MonitorSettings, changes: ChangeHub) throws {
        self.celery = celery
        client = try celery.configuration.consul.client()?.within(Self.patience)
        interval = settings.brokerInterval
        self.changes = changes
    }

    /// The agent that is asked; nil: none is configured.
    var agent: String? { client?.address }

    var picture: ServicesPicture { state.withLock { $0.picture } }

    /// Watches until the task is cancelled.
    func run() async {
        while !Task.isCancelled {
            await look()
            try? await Task.sleep(for: interval)
        }
    }

    /// Asks once, now.
    func look() async {
        var new = picture
        if let client {
            do {
                let instances = try await instances(client)
                new.time = WallClock.seconds
                new.problem = nil
                take(instances, into: &new)
                try await askServers(client, &new)
            } catch {
                new.problem = "\(error)"
            }
        }
        await askLeaders(&new)
        state.withLock { [new] in $0.picture = new }
        changes.announce(.services)
    }

    private func instances(_ client: ConsulClient) async throws -> [ConsulInstance] {
        let names = try await client.serviceNames().prefix(Self.mostServices)
        let all = try await withThrowingTaskGroup(of: [ConsulInstance].self) { group in
            for name in names { group.addTask { try await client.allInstances(of: name) } }
            return try await group.reduce(into: [ConsulInstance]()) { $0 += $1 }
        }
        // Servers are shared, but each of Chard's programs belongs to one environment.
        let environment = celery.configuration.environment.name
        return all.filter { $0.meta["kind"] == nil || $0.meta["pid"] == nil || $0.meta["chard-environment"] == environment }
    }

    private func take(_ instances: [ConsulInstance], into picture: inout ServicesPicture) {
        let (now, sorted) = (picture.time, instances.sorted { ($0.id, $0.node) < ($1.id, $1.node) })
        let complete = state.withLock { $0.memory.update(sorted, now: now) }
        picture.services = Dictionary(grouping: complete, by: \.consul.service)
            .map { ServicesPicture.Service(name: $0, instances: $1) }.sorted { $0.name < $1.name }
    }

    private func askServers(_ client: ConsulClient, _ picture: inout ServicesPicture) async throws {
        let (peers, leader) = try await client.servers()
        // They register themselves as the service `consul`.
        let known = picture.services.first { $0.name == "consul" }?.instances ?? []
        picture.hasLeader = leader != nil
        picture.servers = peers.map { peer in
            ServicesPicture.Server(
                address: peer,
                instance: known.first { "\(ServerAddress($0.consul.address, $0.consul.port))" == peer },
                isLeader: peer == leader
            )
        }
    }

    private func askLeaders(_ picture: inout ServicesPicture) async {
        var found: [LeaderRecord] = []
        picture.leadersProblem = nil
        do {
            if let beat = try await LeaderRecord.beat(celery) { found.append(beat) }
        } catch {
            picture.leadersProblem = "\(error)"
        }
        if let client, picture.problem == nil {
            do {
                let prefix = celery.configuration.consul.keyPrefix
                found += LeaderRecord.all(try await client.entries(below: prefix).value, below: prefix)
            } catch {
                picture.leadersProblem = "\(error)"
            }
        } else {
            found += picture.leaders.filter(\.isInConsul)
        }
        picture.leaders = found.sorted { ($0.name, $0.key) < ($1.name, $1.key) }
    }
}
