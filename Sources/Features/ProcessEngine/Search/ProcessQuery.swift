import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// The query for one page of processes, newest first.
struct ProcessQuery {
    /// The index that drives the query. Other conditions are checked for each process.
    enum DrivingIndex: Hashable {
        /// An index of the processes table.
        case processes
        /// The input condition with this index.
        case input(Int)
    }

    /// How many rows of an index are counted to estimate how selective it is.
    private static let maxCounted = 5000

    private let filter: ProcessFilter
    /// For each input condition, the keys of which one must match.
    private let keys: [[Int]]
    /// The parameters of the statement so far.
    private var values: [PostgresValue] = []

    /// Prepares the query for a filter.
    ///
    /// - Parameter names: The names of all processes, which a search by input needs if the filter has no name.
    init(_ filter: ProcessFilter, names: [String]) {
        self.filter = filter
        let processNames = filter.name.map { [$0] } ?? names
        keys = filter.inputs.map { $0.keys(of: processNames, in: filter.project) }
    }

    /// Adds a parameter, and returns its placeholder.
    private mutating func parameter(_ value: PostgresValue) -> String {
        values.append(value)
        return "$\(values.count)"
    }

    // MARK: Choosing an index

    /// A statement that counts, up to a limit, the rows that each index would yield. It is nil if there is only one
    /// choice.
    static func counting(_ filter: ProcessFilter, names: [String]) -> PostgresStatement? {
        var query = ProcessQuery(filter, names: names)
        let others = query.selectiveConditions()
        guard query.keys.count + others.count > 1 else { return nil }

        let keys = query.keys.map { keys in
            "process_inputs WHERE key = ANY (\(query.parameter(ArrayText.of(keys)))::bigint[])"
        }
        let counts = (keys + others.map { "processes WHERE \($0)" }).map {
            "(SELECT count(*) FROM (SELECT 1 FROM chard.\($0) LIMIT \(maxCounted)) c)"
        }
        return PostgresStatement("SELECT unnest(ARRAY[\(counts.joined(separator: ", "))])", query.values)
    }

    /// The other indexed conditions that may be selective.
    private mutating func selectiveConditions() -> [String] {
        var conditions: [String] = []
        if !filter.statuses.isEmpty, !filter.statuses.contains(.completed) {
            let statuses = parameter(ArrayText.of(filter.statuses.map(\.rawValue)))
            conditions.append("status <> 'completed' AND status = ANY (\(statuses)::text[])")
        }
        if let name = filter.name, let version = filter.version {
            conditions.append("name = \(parameter(.text(name))) AND version = \(parameter(.text(version)))")
        }
        return conditions
    }

    /// The index that yields the fewest rows.
    ///
    /// - Parameter counts: The result of `counting`, which has the input conditions first.
    static func drivingIndex(_ counts: [Int], _ filter: ProcessFilter) -> DrivingIndex {
        guard let smallest = counts.indices.min(by: { counts[$0] < counts[$1] }) else {
            return filter.inputs.isEmpty ? .processes : .input(0)
        }
        return smallest < filter.inputs.count ? .input(smallest) : .processes
    }

    // MARK: The statement

    /// The statement for the page after the process `last`.
    mutating func statement(_ drivingIndex: DrivingIndex, after last: ProcessSummary?, limit: Int) -> PostgresStatement
    {
        let count = parameter(.int(max(1, limit)))
        let sql: String
        switch drivingIndex {
        case .processes:
            let conditions = conditions(started: "p.started", id: "p.id", after: last, without: nil)
            sql = "SELECT \(ProcessSummary.columns) FROM chard.processes p WHERE \(conditions)"
        case .input(let index):
            let keys = parameter(ArrayText.of(keys[index]))
            let conditions = conditions(started: "i.started", id: "i.process", after: last, without: index)
            sql = """
                SELECT \(ProcessSummary.columns) FROM unnest(\(keys)::bigint[]) AS wanted CROSS JOIN LATERAL (
                  SELECT p.* FROM chard.process_inputs i JOIN chard.processes p ON p.id = i.process
                  WHERE i.key = wanted AND \(conditions) ORDER BY i.started DESC, i.process DESC LIMIT \(count)
                ) found
                """
        }
        return PostgresStatement("\(sql) ORDER BY started DESC, id DESC LIMIT \(count)", values)
    }

    /// The filter and the start of the page as a `WHERE` clause.
    ///
    /// - Parameters:
    ///   - started: The start time column of the driving index.
    ///   - id: The ID column of the driving index.
    ///   - index: The input condition that the driving index already satisfies.
    private mutating func conditions(
        started: String,
        id: String,
        after last: ProcessSummary?,
        without index: Int?
    ) -> String {
        var conditions = ["true"]
        if let name = filter.name { conditions.append("p.name = \(parameter(.text(name)))") }
        if !filter.names.isEmpty {
            conditions.append("p.name = ANY (\(parameter(ArrayText.of(filter.names)))::text[])")
        }
        if let version = filter.version { conditions.append("p.version = \(parameter(.text(version)))") }
        if let project = filter.project { conditions.append("p.project = \(parameter(.text(project)))") }
        if let parent = filter.parent {
            let parent = ProcessID.of(task: parent)
            conditions.append("p.parent = \(parameter(.text(parent)))::uuid")
        }
        if !filter.statuses.isEmpty {
            let statuses = ArrayText.of(filter.statuses.map(\.rawValue))
            conditions.append("p.status = ANY (\(parameter(statuses))::text[])")
            // This redundant condition lets PostgreSQL use the partial index without completed processes.
            if !filter.statuses.contains(.completed) { conditions.append("p.status <> 'completed'") }
        }

        if let time = filter.startedAfter { conditions.append("\(started) >= \(timestamp(time))") }
        if let time = filter.startedBefore { conditions.append("\(started) < \(timestamp(time))") }
        if let last {
            conditions.append("(\(started), \(id)) < (\(timestamp(last.started)), \(parameter(.text(last.id)))::uuid)")
        }

        for (other, keys) in keys.enumerated() where other != index {
            let keys = parameter(ArrayText.of(keys))
            conditions.append(
                """
                EXISTS (SELECT 1 FROM chard.process_inputs o
                  WHERE o.key = ANY (\(keys)::bigint[]) AND o.started = \(started) AND o.process = \(id))
                """
            )
        }
        return conditions.joined(separator: " AND ")
    }

    private mutating func timestamp(_ time: Timestamp) -> String {
        "to_timestamp(\(parameter(.int(time.microsecondsSince1970)))::bigint / 1000000.0)"
    }
}
