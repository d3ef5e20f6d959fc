import CeleryProtocol
import ChardMonitorModel
import ProcessEngine

/// The inbox of pending approvals: the reader's own, then those of other people.
struct ApprovalsPage: Page {
    struct Model: Sendable {
        var mine: [ApprovalCard] = []
        var others: [ApprovalCard] = []
        var hasMore = false
        var isEmpty = true
    }

    static let path = "/approvals"
    static let template = "approvals"
    static let section: Section? = .approvals
    private static let maxCards = 50

    private let identity: Identity

    init(_ request: PageRequest) throws(PageError) { identity = request.identity }

    var topics: Set<Topic> { [.every(seconds: 3)] }

    func model(_ monitor: Monitor) async throws -> Model {
        guard monitor.processes != nil else { return Model() }
        do {
            return try await monitor.withProcessEngine { try await read($0, monitor) }
        } catch PageError.notFound {
            return Model()
        }
    }

    private func read(_ engine: ProcessEngine, _ monitor: Monitor) async throws -> Model {
        let all = try await engine.approvals(limit: Self.maxCards + 1)
        // The backlog of other roles must not hide the reader's own approvals.
        let hasRoles = !monitor.settings.access.approvers.roles.isEmpty
        let forRoles = hasRoles ? try await engine.approvals(for: identity.approves, limit: Self.maxCards + 1) : all
        let mine = forRoles.filter { monitor.mayDecide(identity, for: $0.role) }
        let others = all.filter { !monitor.mayDecide(identity, for: $0.role) }

        let inputs = try await monitor.redacted(engine).inputs(of: (mine + others).map(\.process.id))
        func cards(_ approvals: [WaitingApproval]) -> [ApprovalCard] {
            approvals.prefix(Self.maxCards).map {
                ApprovalCard($0, input: inputs[$0.process.id] ?? [:], for: identity, monitor)
            }
        }

        return Model(mine: cards(mine), others: cards(others), hasMore: all.count > Self.maxCards, isEmpty: all.isEmpty)
    }
}
