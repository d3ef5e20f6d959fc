import ChardConsul
import ChardIO
import ChardMonitorModel

/// A service and its instances, as rows of one table.
struct ServiceGroup: Sendable {
    struct Row: Sendable {
        var key: String
        var instanceName: String
        /// Of the worker's page; nil: it is no worker.
        var instancePath: String?
        var nodeName: String
        var stateText: String
        var stateKind: String
        /// `for 3 min`, `for at least 2 h`.
        var sinceText: String?
        var address: String
        var version: String?
        var tags: [String]
        var checksText: String
        var checks: [CheckRow]
        /// What the check says that is not in order.
        var trouble: String?
        /// What its heartbeats say; nil: it sends none.
        var said: String?
        var saidKind: String
        var isBad: Bool
    }

    struct CheckRow: Sendable {
        var checkName: String
        var checkStatus: String
        var checkKind: String
        var checkSince: String
        var checkOutput: String
    }

    var serviceName: String
    var healthText: String
    var healthKind: String
    var rows: [Row]
    /// `and 12 more`.
    var more: String?

    private static let mostRows = 100
    private static let mostTags = 8

    /// - Parameter workers: Those that were heard of, by name.
    init(_ service: ServicesPicture.Service, workers: [String: WorkerStatus], now: Double) {
        serviceName = service.name
        let (healthy, all) = (service.healthy, service.instances.count)
        healthText = healthy == all ? "\(Format.count(all)) healthy" : "\(healthy) of \(all) healthy"
        healthKind = healthy == all ? "good" : healthy == 0 ? "critical" : "warning"
        // Those that need a look come first, so that none of them is cut off.
        let sorted = service.instances.enumerated().sorted {
            ($1.element.health.rawValue, $0.offset) < ($0.element.health.rawValue, $1.offset)
        }
        rows = sorted.prefix(Self.mostRows).map { Self.row($0.element, workers, now) }
        more = all > Self.mostRows ? "and \(Format.count(all - Self.mostRows)) more" : nil
    }

    private static func row(
        _ instance: ServicesPicture.Instance,
        _ workers: [String: WorkerStatus],
        _ now: Double
    ) -> Row {
        let (consul, health) = (instance.consul, instance.health)
        let (said, saidKind) = said(instance, workers)
        let decisive = instance.decisive
        let tags = consul.tags.filter { !$0.hasPrefix("version-") }
        return Row(
            key: "\(consul.node)/\(consul.id)",
            instanceName: consul.meta["name"] ?? consul.id,
            instancePath: instance.worker.flatMap { workers[$0] == nil ? nil : "/workers/\(Format.path($0))" },
            nodeName: Format.short(consul.node, 255),
            stateText: "\(health)",
            stateKind: kind(health),
            sinceText: decisive.flatMap { instance.since[$0.id] }.map { since($0, now) },
            address: consul.port > 0 ? "\(ServerAddress(consul.address, consul.port))" : consul.address,
            version: consul.meta["version"],
            tags: tags.prefix(mostTags) + (tags.count > mostTags ? ["\(tags.count - mostTags) more"] : []),
            checksText: Format.number(consul.checks.count, "check"),
            checks: consul.checks.map { check in
                CheckRow(
                    checkName: check.name,
                    checkStatus: check.status,
                    checkKind: kind(.init(check)),
                    checkSince: instance.since[check.id].map { since($0, now) } ?? "",
                    checkOutput: Format.short(check.output, 600)
                )
            },
            trouble: health == .passing ? nil : decisive.map(trouble),
            said: said,
            saidKind: saidKind,
            isBad: health >= .critical
        )
    }

    private static func said(
        _ instance: ServicesPicture.Instance,
        _ workers: [String: WorkerStatus]
    ) -> (String?, String) {
        guard let name = instance.worker else { return (nil, "off") }
        guard let worker = workers[name] else { return ("no events", "off") }
        if worker.isAlive { return ("alive, \(worker.active.map { "\(Format.count($0)) running" } ?? "idle")", "good") }
        return worker.isOffline ? ("shut down", "off") : ("lost", "critical")
    }

    /// Consul hears of an output that changes alone only every few minutes.
    private static func trouble(_ check: ConsulInstance.Check) -> String {
        Format.short(check.output.isEmpty ? "\(check.name) is failing" : "\(check.name): \(check.output)", 200)
    }

    private static func since(_ moment: CheckMemory.Moment, _ now: Double) -> String {
        "for \(moment.isAtLeast ? "at least " : "")\(Format.duration((now - moment.time).rounded()))"
    }

    private static func kind(_ health: ServicesPicture.Health) -> String {
        switch health {
        case .passing: "good"
        case .warning: "warning"
        case .critical: "critical"
        case .maintenance: "off"
        }
    }
}
