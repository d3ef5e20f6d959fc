import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// The requests of one transaction, and everything that the database says about their processes.
struct ProcessBatch {
    let requests: [String: [ProcessRequest]]
    /// In the order in which rows are written.
    let keys: [String]
    let loader: ProcessLoader
    let definitions: DefinitionStore
    let artifacts: BatchArtifacts

    /// Milliseconds since 1970, by the database's clock.
    private(set) var now = 0
    private(set) var processes: [String: StoredProcess] = [:]
    private(set) var kept: [String: [StoredRequest]] = [:]
    /// The first event of each process that is started again.
    private(set) var firstEvents: [String: ProcessEvent] = [:]
    /// The versions that may be started, by name.
    private(set) var versions: [String: [SemanticVersion]] = [:]
    /// Projects with a quota.
    private(set) var limited: Set<String> = []

    init(
        _ requests: [ProcessRequest],
        _ states: StateCache,
        _ definitions: DefinitionStore,
        _ artifacts: BatchArtifacts
    ) {
        self.definitions = definitions
        self.artifacts = artifacts
        self.requests = Dictionary(grouping: requests, by: \.key)
        keys = self.requests.keys.sorted()
        loader = ProcessLoader(keys, states)
    }

    /// Begins the transaction, locks the processes and reads what their requests need. This usually takes one round trip.
    mutating func read(_ connection: PostgresConnection) async throws {
        let all = requests.values.joined()
        let starts = all.compactMap(\.start)
        let names = Set(starts.map(\.name))
        let projects = Set(starts.filter { $0.parent == nil }.compactMap(\.project))
        let retried = all.filter { if case .command(.retry) = $0.operation { true } else { false } }.map(\.key)
        let needsQuotas = !projects.isEmpty || !retried.isEmpty
        let addressed = all.filter { $0.command?.isReport != true }.map(\.key)

        var statements = ["BEGIN", loader.select(locks: true), Self.time]
        if !names.isEmpty { statements.append(DefinitionStore.startable(names)) }
        if needsQuotas {
            statements.append(PostgresStatement(Self.quotas, [ArrayText.of(projects), ArrayText.of(retried)]))
        }
        if !addressed.isEmpty { statements.append(StoredRequest.select(addressed)) }
        var answers = try await connection.pipeline(statements).dropFirst()

        processes = try await loader.load(answers.removeFirst(), connection)
        now = try answers.removeFirst()[0].int(0)
        if !names.isEmpty {
            for row in answers.removeFirst() {
                if let version = SemanticVersion(try row.text(1)) {
                    versions[try row.text(0), default: []].append(version)
                }
            }
        }
        if needsQuotas { limited = Set(try answers.removeFirst().map { try $0.text(0) }) }
        if !addressed.isEmpty {
            for row in answers.removeFirst() {
                let request = StoredRequest(task: try row.text(1), json: try row.nullableBytes(2).map(StoredJSON.parse))
                kept[try row.text(0), default: []].append(request)
            }
        }
        try await readFirstEvents(all.filter { $0.start != nil && processes[$0.key] != nil }.map(\.key), connection)
        var needed = Set(processes.values.map { DefinitionStore.Key(name: $0.name, version: $0.version) })
        for start in starts {
            if let version = version(for: start) {
                needed.insert(DefinitionStore.Key(name: start.name, version: version))
            }
        }
        try await definitions.load(needed, connection)
    }

    /// The latest version in the range. A pre-release must be named.
    func version(for start: ProcessStart) -> SemanticVersion? {
        versions[start.name]?.filter { (start.version ?? .any).contains($0) }.max()
    }

    private mutating func readFirstEvents(_ keys: [String], _ connection: PostgresConnection) async throws {
        guard !keys.isEmpty else { return }
        let rows = try await connection.query(
            "SELECT process::text, events::text FROM chard.process_events WHERE process = ANY ($1::uuid[]) AND number = 1",
            [ArrayText.of(keys)]
        )
        for row in rows { firstEvents[try row.text(0)] = try StoredProcess.events(try row.bytes(1)).first }
    }

    /// Read after the locks are held, so that the times of a process's events never decrease.
    private static let time = PostgresStatement("SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint")

    private static let quotas = """
        SELECT project FROM chard.process_limits
        WHERE project = ANY ($1::text[] || ARRAY(SELECT project FROM chard.processes WHERE id = ANY ($2::uuid[])))
        """
}

extension ProcessCommand {
    var isReport: Bool {
        switch self {
        case .succeeded, .failed: true
        default: false
        }
    }

    /// Whether a process that gets it before its start must not run any step.
    var stopsProcess: Bool {
        switch self {
        case .cancel, .undo: true
        default: false
        }
    }

    var isSignal: Bool { if case .signal = self { true } else { false } }
}
