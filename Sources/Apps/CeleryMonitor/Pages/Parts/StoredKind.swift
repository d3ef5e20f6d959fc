import CeleryWorker
import ChardAlerts
import ChardMonitorModel
import ChardRedis

/// The kinds of documents on the Sessions page.
enum StoredKind: String, Sendable {
    case session, agent

    /// Reads the form field `kind`, whose default is `session`.
    init(field: String?) throws(PageError) {
        guard let kind = StoredKind(rawValue: field ?? "session") else {
            throw .badRequest("kind must be session or agent")
        }
        self = kind
    }

    var noun: String {
        switch self {
        case .session: "session"
        case .agent: "agent state"
        }
    }

    func store(_ celery: Celery) -> DocumentStore {
        switch self {
        case .session: celery.sessions
        case .agent: celery.agents
        }
    }
}

extension Dependency.ID {
    /// The Redis that holds the sessions.
    static func state(of monitor: Monitor) -> Self {
        let configuration = monitor.celery.configuration
        let url = configuration.state.url
        return url == nil || url == configuration.resultBackend.url ? .redis : Self("redis:state")
    }
}
