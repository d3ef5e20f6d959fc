import CeleryWorker
import ChardMonitorModel

/// Deletes a session.
struct DeleteSession: DocumentDeletion {
    static let name = "session-delete"
    static let kind = StoredKind.session

    let subject: String
    let version: Int?
}

/// Deletes an agent's state.
struct DeleteAgentState: DocumentDeletion {
    static let name = "agent-delete"
    static let kind = StoredKind.agent

    let subject: String
    let version: Int?
}

/// An action that deletes one stored document. Its `subject` is the document's ID.
protocol DocumentDeletion: Action {
    static var kind: StoredKind { get }
    /// The version that the document must still have, or nil to delete any version.
    var version: Int? { get }

    init(subject: String, version: Int?)
}

extension DocumentDeletion {
    init(_ form: ActionForm) throws(PageError) {
        let version = form.value("version") == nil ? nil : try form.integer("version", in: 1...Int.max)
        self.init(subject: try form.text("id"), version: version)
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let noun = Self.kind.noun
        let existed: Bool
        do {
            existed = try await Self.kind.store(monitor.celery).delete(subject, ifVersion: version)
        } catch let error as SharedStateError {
            throw switch error.kind {
            case .conflict: PageError.badRequest("the \(noun) has changed and was not deleted; review it and try again")
            case .unavailable: PageError.unavailable("\(error)")
            default: PageError.badRequest("\(error)")
            }
        }
        guard existed else { throw PageError.notFound("the \(noun) \(subject) does not exist") }
        return "Deleted the \(noun) \(subject)."
    }
}
