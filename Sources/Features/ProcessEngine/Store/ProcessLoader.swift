import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// The states of recently used processes, by key.
typealias StateCache = RecentCache<StoredProcess.Progress>

/// Loads the current states of processes: from the cache or the snapshot, plus the events since.
struct ProcessLoader {
    /// The rows of events that a process's loaded state lacks.
    private struct Gap {
        let key: String
        let first: Int
        let last: Int
    }

    /// What the row of a process says about its history.
    private struct History {
        /// The number of the last row of events.
        let lastRow: Int
        /// When the process last changed, in milliseconds since 1970.
        let changed: Int
        /// The number of the last row that the snapshot includes.
        let snapshotRow: Int

        init(_ row: PostgresRow) throws {
            lastRow = try row.int(7)
            changed = try row.int(8)
            snapshotRow = try row.int(9)
        }
    }

    /// A process that has ended stays in the cache only if it has more bytes than this.
    private static let largeProcessSize = 16 << 10
    /// The least that a cached state counts, for its overhead.
    private static let minCachedSize = 2 << 10

    private let keys: [String]
    private let cache: StateCache
    private var cached: [String: StoredProcess.Progress] = [:]

    init(_ keys: [String], _ cache: StateCache) {
        self.keys = keys
        self.cache = cache
        for key in keys { cached[key] = cache[key] }
    }

    /// A statement that selects the processes' rows, and the snapshots of those that are not cached.
    func select(locks: Bool) -> PostgresStatement {
        var flags = ArrayText()
        for key in keys { flags.append(cached[key] != nil) }
        return PostgresStatement(locks ? Self.lockingSelect : Self.select, [ArrayText.of(keys), flags.value])
    }

    private static let select = """
        SELECT p.id::text, label, name, version, project, replies, callers::text, events,
          (extract(epoch FROM changed) * 1000)::bigint, snapshot, CASE WHEN NOT r.cached THEN state::text END
        FROM unnest(\(BatchPlan.keys()), $2::boolean[]) AS r (id, cached)
        JOIN chard.processes p ON \(BatchPlan.lookup("p.id", "r.id"))
        """
    static let lockingSelect = select + " ORDER BY r.id FOR UPDATE OF p"

    static let selectEvents = """
        SELECT e.process::text, e.number, (extract(epoch FROM e.time) * 1000)::bigint, e.events::text
        FROM unnest(\(BatchPlan.keys()), $2::int[], $3::int[]) AS r (process, first, last)
        JOIN chard.process_events e ON \(BatchPlan.lookup("e.process", "r.process"))
          AND e.number BETWEEN r.first AND r.last
        ORDER BY r.process, e.number
        """

    /// Builds the states from the rows, and reads the events that they lack.
    ///
    /// - Parameter rows: The result of `select(locks:)`.
    func load(_ rows: PostgresRows, _ connection: PostgresConnection) async throws -> [String: StoredProcess] {
        var processes = [String: StoredProcess](minimumCapacity: rows.count)
        var gaps: [Gap] = []
        for row in rows {
            var process = try Self.process(row)
            let history = try History(row)
            let firstRowToRead: Int
            if let progress = cached[process.key] {
                try validate(progress, of: process.key, against: history)
                process.progress = progress
                // A cached state also reads its own last row, to check it.
                firstRowToRead = progress.events
            } else {
                process.progress = try Self.snapshot(in: row, history: history, of: process.displayID)
                firstRowToRead = history.snapshotRow + 1
            }

            if process.progress.events < history.lastRow {
                gaps.append(Gap(key: process.key, first: firstRowToRead, last: history.lastRow))
            }
            process.progress.snapshot = history.snapshotRow
            processes[process.key] = process
        }

        if !gaps.isEmpty { try await replay(gaps, onto: &processes, using: connection) }
        return processes
    }

    /// Evicts a cached state, and throws, if it is ahead of the database or differs from it. That happens if the ID was
    /// reused, or if the database was restored from a backup.
    private func validate(_ progress: StoredProcess.Progress, of key: String, against history: History) throws {
        let isUpToDate = progress.events == history.lastRow && progress.time == history.changed
        guard isUpToDate || progress.events < history.lastRow else { throw evictOutdated(key) }
    }

    /// Decodes the snapshot in the row of a process that is not cached.
    private static func snapshot(
        in row: PostgresRow,
        history: History,
        of id: String
    ) throws -> StoredProcess.Progress {
        let text = try row.bytes(10)
        guard let state = ProcessState(json: try StoredJSON.parse(text)) else {
            throw ProcessRefusal.laterVersion("process \(id)")
        }
        return StoredProcess.Progress(
            state: state,
            events: history.snapshotRow,
            time: history.changed,
            snapshotSize: text.count
        )
    }

    private func replay(
        _ gaps: [Gap],
        onto processes: inout [String: StoredProcess],
        using connection: PostgresConnection
    ) async throws {
        let eventRows = try await connection.query(
            Self.selectEvents,
            [ArrayText.of(gaps.map(\.key)), ArrayText.of(gaps.map(\.first)), ArrayText.of(gaps.map(\.last))]
        )
        for row in eventRows {
            let key = try row.text(0)
            let isSameHistory = try processes[key]?.progress.replay(row) ?? false
            guard isSameHistory else { throw evictOutdated(key) }
        }
    }

    /// Keeps a committed state for the next transaction.
    func remember(_ process: StoredProcess) {
        let size = process.progress.snapshotSize + process.progress.backlogSize
        // A large process that has ended may still get a late report for each of its items.
        guard !process.state.status.isOver || size > Self.largeProcessSize else { return cache.remove(process.key) }
        cache.insert(process.progress, size: max(size, Self.minCachedSize), for: process.key)
    }

    private static func process(_ row: PostgresRow) throws -> StoredProcess {
        let key = try row.text(0)
        guard let version = SemanticVersion(try row.text(3)) else {
            throw ProcessRefusal.laterVersion("process \(key)")
        }
        var process = StoredProcess(
            key: key,
            id: try row.nullableText(1) ?? key,
            name: try row.text(2),
            version: version
        )
        process.project = try row.nullableText(4)
        process.replies = try row.bool(5)
        process.callers = try row.nullableBytes(6).map { try StoredJSON.decrypted($0) }
        return process
    }

    /// Forgets a cached state, and returns a serialization failure, which makes the transaction start again.
    private func evictOutdated(_ key: String) -> PostgresError {
        cache.remove(key)
        return PostgresError(.server(sqlState: "40001"), "the cached state of process \(key) is out of date")
    }
}

extension StoredProcess.Progress {
    /// Applies a row of events, unless the state already includes it.
    ///
    /// - Returns: False if the row shows that this state belongs to another history.
    fileprivate mutating func replay(_ row: PostgresRow) throws -> Bool {
        let number = try row.int(1)
        let time = try row.int(2)
        guard number > events else { return time == self.time }

        let bytes = try row.bytes(3)
        for event in try StoredProcess.events(bytes) { state.apply(event, at: time) }
        events = number
        self.time = time
        backlogSize += bytes.count
        if number == snapshot {
            // Another worker took a snapshot here. The sum is an upper bound for its size.
            snapshotSize += backlogSize
            backlogSize = 0
        }
        return true
    }
}
