import ChardAlerts
import ChardBroker
import ChardDeadLetters
import ChardMonitorModel

/// The dead letters of one queue: groups, single messages, and what can be done with all of them.
struct DeadQueuePage: Page {
    struct Model: Sendable {
        var queueName: String
        var sourceName: String
        var sourcePath: String
        var countText: String
        var readText: String?
        var groups: [DeadGroupRow]
        var letters: [DeadLetterRow]
        var moreText: String?
        /// One group was asked for, which may be gone.
        var isGroup: Bool
        var isGone: Bool
        var jobs: [JobRow]
        var isEmpty: Bool
        var canOperate: Bool
        /// Whether all that is shown can be requeued or dropped at once.
        var hasTools: Bool
        /// What is requeued or dropped by these buttons: a group's fingerprint, or nothing for all. It is what the address
        /// says, whatever becomes of the group while the page is open.
        var selection: String
        var selectionText: String
        var groupsPath: String
    }

    static let path = "/dead-letters/:queue"
    static let template = "dead-queue"
    static let section: Section? = .deadLetters
    private static let most = 200

    private let queue: String
    private let group: String?
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        queue = try request.parameter("queue")
        group = request.value("group")
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.queues] }

    func title(_ model: Model) -> String { "Dead letters from \(model.sourceName)" }

    func model(_ monitor: Monitor) async throws -> Model {
        do {
            let snapshot = try await monitor.deadLetters(in: queue, age: 5)
            return model(snapshot, jobs: monitor.deadLetters.jobs(of: queue))
        } catch {
            throw DeadLetters.pageError(error, queue)
        }
    }

    func model(_ snapshot: DeadSnapshot, jobs: [DeadJob]) -> Model {
        let groups = DeadGroup.groups(snapshot.letters)
        let chosen = groups.first { $0.fingerprint == group }
        let letters = snapshot.letters.filter { group == nil || $0.fingerprint == group }
        let count = snapshot.letters.count + snapshot.unread
        let source = QueueNaming.source(ofDeadLetters: queue)
        return Model(
            queueName: queue,
            sourceName: source,
            sourcePath: "/queues/\(Format.path(source))",
            countText: Format.number(count, "message"),
            readText: snapshot.unread > 0 ? "Showing the first \(Format.count(snapshot.letters.count))." : nil,
            groups: groups.prefix(100).map { DeadGroupRow($0, queue: queue, chosen: group) },
            letters: letters.prefix(Self.most).map(DeadLetterRow.init),
            moreText: letters.count > Self.most ? "and \(Format.count(letters.count - Self.most)) more" : nil,
            isGroup: group != nil,
            isGone: group != nil && chosen == nil,
            jobs: jobs.prefix(5).map { JobRow($0, canOperate: canOperate) },
            isEmpty: snapshot.letters.isEmpty,
            canOperate: canOperate,
            hasTools: canOperate && !letters.isEmpty,
            selection: group ?? "",
            selectionText: chosen.map { "this group (\(Format.count($0.count)))" } ?? "all \(Format.count(count))",
            groupsPath: "/dead-letters/\(Format.path(queue))"
        )
    }
}

extension Monitor {
    /// A snapshot for a page, which does not wait for a broker that hangs.
    func deadLetters(in queue: String, age: Double) async throws -> DeadSnapshot {
        try await ask(.broker) { try await deadLetters.snapshot(of: queue, age: age) }
    }
}

extension DeadLetters {
    /// What a page says when a queue can't be read.
    static func pageError(_ error: any Error, _ queue: String) -> PageError {
        if let error = error as? PageError { return error }
        if (error as? BrokerError)?.kind == .notFound || "\(error)".contains("404") {
            return .notFound("The broker has no queue \(queue).")
        }
        return .unavailable("Cannot read \(queue): \(error)")
    }
}
