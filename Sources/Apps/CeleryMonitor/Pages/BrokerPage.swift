import CeleryWorker
import ChardHTTP
import ChardMonitorModel
import ChardRabbitMQManagement

/// The broker: its nodes, what they have left of memory and disk, alarms, partitions.
struct BrokerPage: Page {
    struct Node: Sendable {
        var nodeName: String
        var nodeState: String
        var nodeKind: String
        var memory: String
        var memoryUsed: Int
        var memoryLimit: Int
        var disk: String
        var descriptors: String
        /// What waits for a processor.
        var runQueue: String
        var isBusy: Bool
        /// `12 led, 30 held`.
        var queuesText: String
        var uptime: String
        var partitions: String?
    }

    /// A queue with copies of which some are missing.
    struct Copies: Sendable {
        var queueName: String
        var queuePath: String
        var queueType: String
        var copiesText: String
        var copiesKind: String
        var leaderName: String
        var inStep: [String]
        var away: [String]
    }

    struct Model: Sendable {
        var lead = "RabbitMQ nodes and their metrics."
        var figures: [Figure]
        var nodes: [Node] = []
        var incomplete: [Copies] = []
        var moreIncomplete: String?
        var findings: [FindingRow]
        var facts: FactGroup
        var nodesProblem: String?
        var serverProblem: String?
        var problem: String?
        var advice: String?
    }

    static let path = "/broker"
    static let template = "broker"
    static let section: Section? = .broker
    private static let mostQueues = 100

    init(_ request: PageRequest) throws(PageError) {}

    var topics: Set<Topic> { [.queues] }

    func model(_ monitor: Monitor) async throws -> Model {
        let picture = monitor.broker.picture
        let urls = monitor.celery.configuration.broker.urls.map { "\($0)" }
        if let server = picture.redis { return Self.model(server, picture, address: urls.joined(separator: ", ")) }
        let running = picture.nodes.filter(\.running).count
        let situation = Situation(now: Format.now, broker: picture)
        let rules =
            FindingRules.nodes(situation) + FindingRules.copies(situation) + FindingRules.balance(situation)
        let incomplete = picture.queues.filter { !QueueNaming.isInternal($0.name) && !$0.missing.isEmpty }
        return Model(
            figures: [
                Figure(
                    "Nodes",
                    picture.nodes.isEmpty ? "–" : "\(running) / \(picture.nodes.count)",
                    under: "running",
                    kind: running < picture.nodes.count ? "critical" : ""
                ),
                Figure(
                    "Alarms",
                    picture.nodes.isEmpty ? "–" : "\(picture.alarms.count)",
                    under: picture.alarms.first ?? "none",
                    kind: picture.alarms.isEmpty ? "" : "critical"
                ),
                Figure(
                    "Connections",
                    picture.connections.map(Format.count) ?? "–",
                    under: picture.channels.map { Format.number($0, "channel") } ?? ""
                ),
                Figure(
                    "Queues",
                    Format.count(picture.queues.count),
                    under: Format.number(picture.queues.reduce(0) { $0 &+ ($1.isBacklog ? 0 : $1.ready) &+ $1.unacknowledged }, "message"),
                    path: Section.queues.path
                ),
            ],
            nodes: picture.nodes.map { Self.node($0, picture.queues(on: $0.name)) },
            incomplete: incomplete.prefix(Self.mostQueues).map(Self.copies),
            moreIncomplete: incomplete.count > Self.mostQueues
                ? "and \(Format.count(incomplete.count - Self.mostQueues)) more" : nil,
            findings: rules.map(FindingRow.init),
            facts: FactGroup(
                "Details",
                [
                    ("RabbitMQ", picture.version),
                    ("Erlang", picture.erlangVersion),
                    ("Cluster", picture.clusterName),
                    ("AMQP", urls.joined(separator: ", ")),
                    ("Management", monitor.celery.configuration.management.text),
                    ("Last updated", picture.time > 0 ? Format.time(picture.time).ago : "never"),
                ]
            ),
            nodesProblem: picture.nodesProblem,
            problem: picture.problem,
            advice: picture.advice
        )
    }

    private static func node(_ node: RabbitMQManagement.Node, _ queues: (led: Int, held: Int)) -> Node {
        func share(_ used: Int?, _ limit: Int?, _ text: (Int) -> String) -> String {
            guard let used else { return "–" }
            return limit.map { "\(text(used)) of \(text($0))" } ?? text(used)
        }
        let (state, kind) = state(node)
        return Node(
            nodeName: node.name,
            nodeState: state,
            nodeKind: kind,
            memory: share(node.memoryUsed, node.memoryLimit, Format.bytes),
            memoryUsed: node.memoryUsed ?? 0,
            memoryLimit: node.memoryLimit ?? 0,
            disk: node.diskFree.map { free in
                "\(Format.bytes(free)) free" + (node.diskFreeLimit.map { ", limit \(Format.bytes($0))" } ?? "")
            } ?? "–",
            descriptors: share(node.descriptorsUsed, node.descriptorsTotal, Format.count),
            runQueue: node.runQueue.map(Format.count) ?? "–",
            // Where more wait than there are processors, everything waits.
            isBusy: node.runQueue.flatMap { run in node.processors.map { run > 2 * $0 } } ?? false,
            queuesText: "leads \(Format.count(queues.led)), hosts \(Format.count(queues.held))",
            uptime: node.uptime.map { Format.duration(Double($0) / 1000) } ?? "–",
            partitions: node.partitions.flatMap { $0.isEmpty ? nil : $0.joined(separator: ", ") }
        )
    }

    private static func state(_ node: RabbitMQManagement.Node) -> (String, String) {
        if !node.running { return ("down", "critical") }
        if !node.alarmTexts.isEmpty { return ("alarm", "critical") }
        return node.isDraining == true ? ("maintenance", "warning") : ("running", "good")
    }

    private static func copies(_ queue: QueuePicture) -> Copies {
        Copies(
            queueName: queue.name,
            queuePath: "/queues/\(Format.path(queue.name))",
            queueType: queue.type,
            copiesText: queue.hasMajority ? "\(queue.synchronized.count) of \(queue.members.count)" : "no majority",
            copiesKind: queue.hasMajority ? "warning" : "critical",
            leaderName: queue.leader ?? "none",
            inStep: queue.synchronized,
            away: queue.missing
        )
    }
}

extension ManagementSettings {
    fileprivate var text: String { urls.isEmpty ? "not configured" : urls.map(\.description).joined(separator: "; ") }
}
