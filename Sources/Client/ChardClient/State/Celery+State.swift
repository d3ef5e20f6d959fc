import ChardState
import Synchronization

extension Celery {
    /// Sessions, stored under `session:ID:data`.
    public var sessions: DocumentStore { DocumentStore(celery: self, kind: .session) }
    /// The state of agents, stored under `agent:ID:state`. It does not expire by default.
    public var agents: DocumentStore { DocumentStore(celery: self, kind: .agent) }
    /// Model weights, stored under `model:NAME:weights`.
    public var models: ModelStore { ModelStore(celery: self) }
    /// Shared counters, stored under `metrics:SERVICE:NAME`.
    public var metrics: MetricStore { MetricStore(celery: self) }

    /// Sends a task of a session, to run after the session's earlier tasks; see ``SendOptions/sessionID``.
    @discardableResult
    public func send<T: CeleryTask>(_ task: T, session: String) async throws -> AsyncResult<T.Output> {
        try await send(task, SendOptions(session: session))
    }
}

/// The connections for shared state. Each is opened when it is first needed.
private final class StateConnections: Sendable {
    let store = Mutex<StateStore?>(nil)
    let cache = Mutex<SessionCache?>(nil)
}

extension Celery {
    private var stateConnections: StateConnections { attachments.one(StateConnections.init) }

    /// The shared state in Redis; nil if no Redis is configured.
    package var stateStore: StateStore? {
        stateConnections.store.withLock { store in
            if let store { return store }
            let settings = configuration.state
            guard stores == nil, let url = settings.url ?? configuration.resultBackend.url else { return nil }
            var options = StateOptions()
            options.namespace = configuration.stateNamespace(backend: results?.client)
            options.sessionTTL = settings.sessionTTL
            options.compressAbove = settings.compressAbove
            options.keys = configuration.encryption.keys
            options.onDenial = onDenial
            store = StateStore(url: url, options: options, node: nodename, logger: logger)
            return store
        }
    }

    /// The storage for shared state: the supplied one if there is one, otherwise Redis.
    package var stateStorage: any StateStorage {
        get throws(SharedStateError) {
            if let storage = stores?.state ?? stateStore { return storage }
            throw SharedStateError(
                .notConfigured,
                "sessions and other shared state need Redis; set state.url or result_backend.url"
            )
        }
    }

    /// Returns the session cache, and creates it on first use. Nil if it is turned off, or the state is not in Redis.
    package func openSessionCache() -> SessionCache? {
        stateConnections.cache.withLock { cache in
            if let cache { return cache }
            let settings = configuration.state
            guard settings.cacheSize > 0, let store = stateStore else { return nil }
            cache = SessionCache(
                of: store,
                maxBytes: settings.cacheSize,
                maxAge: settings.cacheMaxAge
            )
            return cache
        }
    }

    /// The session cache, or nil if no task has used it yet.
    package var sessionCache: SessionCache? { stateConnections.cache.withLock { $0 } }

    /// Writes buffered metrics, and closes the connections for shared state.
    package func closeState() async {
        await stateConnections.store.withLock { $0 }?.close()
        disconnectState()
    }

    /// Closes the connections for shared state, without writing buffered metrics.
    func disconnectState() {
        stateConnections.store.withLock { $0 }?.disconnect()
        sessionCache?.close()
    }

    func watchState(_ kind: StateKind, _ name: String?) async throws -> StateEvents {
        try await SharedStateError.converting { StateEvents(watch: try await stateStorage.watch(kind, name)) }
    }
}
