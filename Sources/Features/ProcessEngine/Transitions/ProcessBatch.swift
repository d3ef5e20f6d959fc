import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// The requests of one transaction, and everything that the database says about their processes.
struct ProcessBatch {
    /// The requests by the keys of their processes, each in the order of arrival.
    let requests: [String: [ProcessRequest]]
    /// The keys of the processes, in the order in which their rows are written.
    let keys: [String]
    let loader: ProcessLoader
    let definitions: DefinitionStore
    let artifacts: BatchArtifacts

    /// Milliseconds since 1970, by the database's clock.
    private(set) var now = 0
    /// The processes that have a row, by key.
    private(set) var processes: [String: StoredProcess] = [:]
    /// The stored requests of the processes, by key.
    private(set) var kept: [String: [StoredRequest]] = [:]
    /// The first event of each process that is started again.
    private(set) var firstEvents: [String: ProcessEvent] = [:]
    /// The versions that may be started, by name.
    private(set) var versions: [String: [SemanticVersion]] = [:]
    /// The projects of this batch that have a quota.
    private(set) var projectsWithQuota: Set<String> = []

    init(
        _ requests: [ProcessRequest],
        states: StateCache,
        definitions: DefinitionStore,
        artifacts: BatchArtifacts
    ) {
        self.definitions = definitions
        self.artifacts = artifacts
        self.requests = Dictionary(grouping: requests, by: \.key)
        keys = self.requests.keys.sorted()
        loader = ProcessLoader(keys, states)
    }

    /// Begins the transaction, locks the processes and reads what their requests need. This usually takes one round
    /// trip.
    mutating func read(_ connection: PostgresConnection) async throws {
        let all = requests.values.joined()
        let starts = all.compactMap(\.start)
        let names = Set(starts.map(\.name))
        let projects = Set(starts.filter { $0.parent == nil }.compactMap(\.project))
        let retried = all.filter(\.isRetry).map(\.key)
        let needsQuotas = !projects.isEmpty || !retried.isEmpty
        // Reports are never stored as requests, so a batch of reports does not read that table.
        let addressed = all.filter { !$0.isReport }.map(\.key)

        var statements = ["BEGIN", loader.select(locks: true), Self.time]
        if !names.isEmpty { statements.append(DefinitionStore.startable(names)) }
        if needsQuotas {
            statements.append(PostgresStatement(Self.quotas, [ArrayText.of(projects), ArrayText.of(retried)]))
        }
        if !addressed.isEmpty { statements.append(StoredRequest.select(addressed)) }
        var results = try await connection.pipeline(statements).dropFirst()

        processes = try await loader.load(results.removeFirst(), connection)
        now = try results.removeFirst()[0].int(0)
        if !names.isEmpty { try readVersions(results.removeFirst()) }
        if needsQuotas { projectsWithQuota = Set(try results.removeFirst().map { try $0.text(0) }) }
        if !addressed.isEmpty { try readKept(results.removeFirst()) }

        let restarted = all.filter { $0.start != nil && processes[$0.key] != nil }.map(\.key)
        try await readFirstEvents(of: restarted, on: connection)
        try await loadDefinitions(for: starts, on: connection)
    }

    /// The latest version in the start's range. A pre-release must be named.
    func version(for start: ProcessStart) -> SemanticVersion? {
        let range = start.version ?? .any
        return versions[start.name]?.filter(range.contains).max()
    }

    private mutating func readVersions(_ rows: PostgresRows) throws {
        for row in rows {
            if let version = SemanticVersion(try row.text(1)) {
                versions[try row.text(0), default: []].append(version)
            }
        }
    }

    private mutating func readKept(_ rows: PostgresRows) throws {
        for row in rows {
            let request = StoredRequest(task: try row.text(1), json: try row.nullableBytes(2).map(StoredJSON.parse))
            kept[try row.text(0), default: []].append(request)
        }
    }

    /// Loads the definitions of the existing processes, and those that the starts would choose.
    private func loadDefinitions(for starts: [ProcessStart], on connection: PostgresConnection) async throws {
        var needed = Set(processes.values.map { DefinitionStore.Key(name: $0.name, version: $0.version) })
        for start in starts {
            if let version = version(for: start) {
                needed.insert(DefinitionStore.Key(name: start.name, version: version))
            }
        }
        try await definitions.load(needed, connection)
    }

    private mutating func readFirstEvents(of keys: [String], on connection: PostgresConnection) async throws {
        guard !keys.isEmpty else { return }
        let rows = try await connection.query(
            "SELECT process::text, events::text FROM chard.process_events WHERE process = ANY ($1::uuid[]) AND number = 1",
            [ArrayText.of(keys)]
        )
        for row in rows { firstEvents[try row.text(0)] = try StoredProcess.events(try row.bytes(1)).first }
    }

    /// Reads the time. It runs after the locks are held, so that the times of a process's events never decrease.
    private static let time = PostgresStatement("SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint")

    /// Selects which of the projects `$1`, and of the projects of the processes `$2`, have a quota.
    private static let quotas = """
        SELECT project FROM chard.process_limits
        WHERE project = ANY ($1::text[] || ARRAY(SELECT project FROM chard.processes WHERE id = ANY ($2::uuid[])))
        """
}

extension ProcessCommand {
    /// Whether the command reports the end of a call.
    var isReport: Bool {
        switch self {
        case .succeeded, .failed: true
        default: false
        }
    }

    /// Whether a process that gets this command before its start must not run any step.
    var stopsProcess: Bool {
        switch self {
        case .cancel, .undo: true
        default: false
        }
    }

    var isSignal: Bool { if case .signal = self { true } else { false } }

}

extension ProcessRequest {
    fileprivate var isReport: Bool { command?.isReport ?? false }

    fileprivate var isRetry: Bool { if case .retry = command { true } else { false } }
}
