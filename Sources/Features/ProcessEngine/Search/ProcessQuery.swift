import CeleryProtocol
import ChardDurableProcesses
import ChardPostgres

/// The query for one page of processes, newest first.
struct ProcessQuery {
    /// The index that drives the query. Other conditions are checked for each process.
    enum Lead: Hashable {
        /// An index of the processes table.
        case processes
        /// The input condition with this index.
        case input(Int)
    }

    private static let mostCounted = 5000

    private let filter: ProcessFilter
    /// For each input condition, the keys of which one must match.
    private let keys: [[Int]]
    private var values: [PostgresValue] = []

    /// - Parameter names: The names of all processes.
    init(_ filter: ProcessFilter, names: [String]) {
        self.filter = filter
        keys = filter.inputs.map { $0.keys(of: filter.name.map { [$0] } ?? names, in: filter.project) }
    }

    private mutating func parameter(_ value: PostgresValue) -> String {
        values.append(value)
        return "$\(values.count)"
    }

    // MARK: Choosing an index

    /// Counts, up to a limit, the rows that each index would yield. nil if there is only one choice.
    static func counting(_ filter: ProcessFilter, names: [String]) -> PostgresStatement? {
        var query = ProcessQuery(filter, names: names)
        let others = query.narrowing
        guard query.keys.count + others.count > 1 else { return nil }
        let keys = query.keys.map { keys in
            "process_inputs WHERE key = ANY (\(query.parameter(ArrayText.of(keys)))::bigint[])"
        }
        let counts = (keys + others.map { "processes WHERE \($0)" }).map {
            "(SELECT count(*) FROM (SELECT 1 FROM chard.\($0) LIMIT \(mostCounted)) c)"
        }
        return PostgresStatement("SELECT unnest(ARRAY[\(counts.joined(separator: ", "))])", query.values)
    }

    /// Indexed conditions that may be selective.
    private var narrowing: [String] {
        mutating get {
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
    }

    /// - Parameter counts: The result of `counting`.
    static func lead(_ counts: [Int], _ filter: ProcessFilter) -> Lead {
        guard let least = counts.indices.min(by: { counts[$0] < counts[$1] }) else {
            return filter.inputs.isEmpty ? .processes : .input(0)
        }
        return least < filter.inputs.count ? .input(least) : .processes
    }

    // MARK: The statement

    mutating func statement(_ lead: Lead, after last: ProcessSummary?, limit: Int) -> PostgresStatement {
        let count = parameter(.int(max(1, limit)))
        let sql: String
        switch lead {
        case .processes:
            let conditions = conditions("p.started", "p.id", last, without: nil)
            sql = "SELECT \(ProcessSummary.columns) FROM chard.processes p WHERE \(conditions)"
        case .input(let place):
            let keys = parameter(ArrayText.of(keys[place]))
            let conditions = conditions("i.started", "i.process", last, without: place)
            sql = """
                SELECT \(ProcessSummary.columns) FROM unnest(\(keys)::bigint[]) AS wanted CROSS JOIN LATERAL (
                  SELECT p.* FROM chard.process_inputs i JOIN chard.processes p ON p.id = i.process
                  WHERE i.key = wanted AND \(conditions) ORDER BY i.started DESC, i.process DESC LIMIT \(count)
                ) found
                """
        }
        return PostgresStatement("\(sql) ORDER BY started DESC, id DESC LIMIT \(count)", values)
    }

    /// - Parameters:
    ///   - started: The start time column of the driving index.
    ///   - id: Its ID column.
    ///   - place: The input condition that the index already satisfies.
    private mutating func conditions(
        _ started: String,
        _ id: String,
        _ last: ProcessSummary?,
        without place: Int?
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
            // Allows the partial index that excludes these.
            if !filter.statuses.contains(.completed) { conditions.append("p.status <> 'completed'") }
        }
        if let time = filter.startedAfter { conditions.append("\(started) >= \(moment(time))") }
        if let time = filter.startedBefore { conditions.append("\(started) < \(moment(time))") }
        if let last {
            conditions.append("(\(started), \(id)) < (\(moment(last.started)), \(parameter(.text(last.id)))::uuid)")
        }
        for (other, keys) in keys.enumerated() where other != place {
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

    private mutating func moment(_ time: Timestamp) -> String {
        "to_timestamp(\(parameter(.int(time.microsecondsSince1970)))::bigint / 1000000.0)"
    }
}
