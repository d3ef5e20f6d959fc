import ChardIO
import GRDB

extension TaskSelect {
    static func conditions(
        _ filter: TaskFilter,
        _ states: [String],
        _ db: Database,
        few: Int,
        searched known: [TaskCondition]?
    ) throws
        -> [TaskCondition]
    {
        var all: [TaskCondition] = []
        if !filter.states.isEmpty {
            all.append(.any(.state, "state", of: filter.states.sorted(), index: "tasks_state_timestamp"))
        }
        let columns: [(TaskCondition.Kind, String, String?)] = [
            (.name, "name", filter.name), (.worker, "worker", filter.worker), (.queue, "queue", filter.queue),
            (.tenant, "tenant", filter.tenant),
        ]
        for case (let kind, let column, let pattern?) in columns {
            all.append(try condition(kind, column, pattern, db))
        }
        if let id = filter.id {
            let (sql, bounds) = beginning(id)
            all.append(TaskCondition(.id, sql, bounds, index: "sqlite_autoindex_tasks_1"))
        }
        if let root = filter.root {
            let parts = ["id", "root", "workflow"].map { "SELECT number FROM tasks WHERE \($0) = ?" }
            all.append(TaskCondition(.root, "number IN (\(parts.joined(separator: " UNION ")))", [root, root, root]))
        }
        if filter.from != nil || filter.to != nil {
            let (sql, span) = ("arrived >= ? AND arrived < ?", [filter.from ?? 0, filter.to ?? 1e300])
            all.append(.range(.arrived, sql, span, states: states, index: "tasks_state_arrived"))
        }
        if let least = filter.minimalRuntime {
            all.append(.range(.runtime, "runtime >= ?", [max(least, 0)], states: states, index: "tasks_state_runtime"))
        }
        if let numbers = filter.numbers { all.append(.numbers(numbers, few: few)) }
        if let exception = filter.exception { all.append(.exception(exception, few: few)) }
        if let log = filter.log { all.append(try searchLog(log, db, few: few)) }
        if let known { return all + known }
        if let search = filter.arguments {
            all.append(try condition(search, names: all.first { $0.kind == .name }?.values, db, few: few))
        }
        if let text = filter.text {
            let words = try search(text, db, few: few)
            all.append(words.knownCount == 0 ? try pasted(text, db, few: few) : words)
        }
        return all
    }

    private static func beginning(_ id: String) -> (sql: String, bounds: [String]) {
        ("id >= ? AND id < ?", [id, id + "\u{10FFFF}"])
    }

    /// Whoever pastes an id, whole or its beginning, means its task.
    private static func pasted(_ text: String, _ db: Database, few: Int) throws -> TaskCondition {
        guard text.count >= 4 else { return .nothing() }
        let (sql, bounds) = beginning(text)
        let numbers = "SELECT number FROM tasks INDEXED BY sqlite_autoindex_tasks_1 WHERE \(sql)"
        var condition = TaskCondition(.text, "number IN (\(numbers))", bounds)
        condition.knownCount = try Int.fetchOne(
            db,
            sql: "SELECT count(*) FROM (\(numbers) LIMIT \(few + 1))",
            arguments: StatementArguments(bounds)
        )
        return condition
    }

    static func condition(
        _ kind: TaskCondition.Kind,
        _ column: String,
        _ pattern: String,
        _ db: Database
    )
        throws -> TaskCondition
    {
        let index = "tasks_\(column)"
        let patterns = pattern.split { $0 == " " || $0 == "," }.map(String.init)
        let excluded = patterns.filter { "-!".contains($0.prefix(1)) }.map { String($0.dropFirst()) }
        guard pattern.contains(ascii: "*") || !excluded.isEmpty else {
            return .any(kind, column, of: [pattern], index: index)
        }
        let limit = 5000
        let values = try values(of: column, db, limit: limit)
        if !excluded.isEmpty {
            let wanted = patterns.filter { !"-!".contains($0.prefix(1)) }
            let matching = values.filter { value in
                (wanted.isEmpty || wanted.contains { StarPattern.matches(value, $0) })
                    && !excluded.contains { StarPattern.matches(value, $0) }
            }
            return .any(kind, column, of: Array(matching.prefix(1000)), index: index)
        }
        if values.count < limit {
            let matching = values.filter { StarPattern.matches($0, pattern) }
            return .any(kind, column, of: Array(matching.prefix(1000)), index: index)
        }
        return TaskCondition(kind, "\(column) GLOB ?", [Escape.globPattern(pattern)])
    }

    private static func search(_ text: String, _ db: Database, few: Int) throws -> TaskCondition {
        guard let found = try find(text, in: "words", db, few: few) else { return .nothing() }
        return .text(found.expression, numbers: found.numbers, few: few, isExact: found.isExact)
    }

    private static func searchLog(_ text: String, _ db: Database, few: Int) throws -> TaskCondition {
        guard let found = try find(text, in: "line_words", db, few: few), !found.numbers.isEmpty else {
            return .nothing(.log)
        }
        let lines = "[\(found.numbers.map(String.init).joined(separator: ","))]"
        let ids = try String.fetchAll(
            db,
            sql: "SELECT DISTINCT task FROM lines WHERE number IN (SELECT value FROM json_each(?))",
            arguments: [lines]
        )
        return .log(ids, isLimited: found.numbers.count > few)
    }

    /// The rows of an index of words that have all that somebody typed: the newest, up to a few and one.
    private struct Found {
        var expression: String
        var numbers: [Int64]
        /// No word is a beginning.
        var isExact: Bool
    }

    /// - Returns: nil when there is no word. Signs alone are none, and nothing is found rather than everything.
    private static func find(_ text: String, in index: String, _ db: Database, few: Int) throws -> Found? {
        do {
            return try find(SearchWords.words(text), in: index, db, few: few)
        } catch let error as DatabaseError where error.resultCode == .SQLITE_ERROR {
            // FTS5's tables of letters are older than ours, so it may see two words where we see one, and refuse.
            return try find(SearchWords.words(text, onlyASCII: true), in: index, db, few: few)
        }
    }

    /// Of a word that more rows have than can be sorted, those that begin with it are not looked for, since FTS5 gathers all
    /// of these before it gives the first.
    private static func find(_ words: [String], in index: String, _ db: Database, few: Int) throws -> Found? {
        guard !words.isEmpty else { return nil }
        func numbers(_ expression: String) throws -> [Int64] {
            try Int64.fetchAll(
                db,
                sql: "SELECT rowid FROM \(index) WHERE \(index) MATCH ? ORDER BY rowid DESC LIMIT \(few + 1)",
                arguments: [expression]
            )
        }
        let parts = try words.map { word in
            let exact = SearchWords.expression(word, isBeginning: false)
            let isCommon = try numbers(exact).count > few
            return (text: isCommon ? exact : SearchWords.expression(word, isBeginning: true), isCommon: isCommon)
        }
        let expression = parts.map(\.text).joined(separator: " AND ")
        return Found(
            expression: expression,
            numbers: try numbers(expression),
            isExact: parts.allSatisfy(\.isCommon)
        )
    }

    static func values(of column: String, _ db: Database, limit: Int) throws -> [String] {
        try String.fetchAll(
            db,
            sql: """
                WITH RECURSIVE found(value) AS (
                  SELECT min(\(column)) FROM tasks WHERE \(column) > ''
                  UNION ALL
                  SELECT (SELECT min(\(column)) FROM tasks WHERE \(column) > value) FROM found WHERE value IS NOT NULL
                )
                SELECT value FROM found WHERE value IS NOT NULL LIMIT \(limit)
                """
        )
    }
}
