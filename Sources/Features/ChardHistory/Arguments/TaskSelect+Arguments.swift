import ChardMonitorModel
import GRDB

/// The tasks that a search by argument may have missed.
package struct ArgumentGaps: Sendable {
    /// The first task names that get positional arguments, and whose signature is unknown.
    package var unknownNames: [String] = []
    /// Tasks that arrived up to this time are not in the index yet.
    package var unindexedUntil: Double?

    package static let maxNames = 4
}

extension History {
    /// Returns what the filter's search by argument cannot find, or nil if it does not search by argument.
    package func argumentGaps(of filter: TaskFilter) async throws -> ArgumentGaps? {
        guard let search = filter.arguments else { return nil }
        return try await database.read { db in
            var gaps = ArgumentGaps(unindexedUntil: try ArgumentIndex.backlogEnd(db))
            let condition = try filter.name.map { try TaskSelect.condition(.name, "name", $0, db) }
            for name in try condition?.values ?? TaskSelect.argumentNames(db) where search.signatures[name] == nil {
                let token = ArgumentTerm(task: name, hasPositional: true).plainToken
                if try TaskSelect.isIndexed(token, db) { gaps.unknownNames.append(name) }
                if gaps.unknownNames.count == ArgumentGaps.maxNames { break }
            }
            return gaps
        }
    }
}

extension TaskSelect {
    /// Beyond this number of task names, the index is not asked to check the name.
    private static let maxIndexedNames = 50
    /// Positional arguments are searched in at most this many task names.
    private static let maxArgumentNames = 5000

    /// Builds the condition for a search by argument.
    ///
    /// - Parameters:
    ///   - names: The task names that the filter allows, or nil for all.
    ///   - few: Up to this many matches are listed in the condition, instead of being looked up in the index again.
    static func condition(
        _ search: ArgumentSearch,
        names: [String]?,
        _ db: Database,
        few: Int
    ) throws -> TaskCondition {
        let tasks = try names ?? (search.signatures.isEmpty ? [] : argumentNames(db))

        // A task matches if it has one token of each group.
        var groups: [[String]] = []
        for condition in search.conditions {
            var terms = condition.values.map { ArgumentTerm(keyword: condition.name.utf8, value: $0) }
            for task in tasks {
                guard let position = search.signatures[task]?.firstIndex(of: condition.name) else { continue }
                terms += condition.values.map { ArgumentTerm(task: task, position: position, value: $0) }
            }
            let tokens = try Set(terms.flatMap(\.allTokens)).sorted().filter { try isIndexed($0, db) }
            guard !tokens.isEmpty else { return .nothing(.arguments) }
            groups.append(tokens)
        }

        let checks = groups.map(sqlMatchingAny)
        if let names, (1...maxIndexedNames).contains(names.count) {
            groups.append(names.flatMap(tokens(ofTaskName:)))
        }
        let expression = groups.map(fullTextQueryMatchingAny).joined(separator: " AND ")
        let numbers = try Int64.fetchAll(db, sql: "\(matches) LIMIT \(few + 1)", arguments: [expression])

        let row = "SELECT 1 FROM arguments a WHERE a.number = tasks.number AND \(checks.joined(separator: " AND "))"
        var condition = TaskCondition(.arguments, "EXISTS (\(row))", [])
        condition.knownCount = numbers.count
        if numbers.count > few {
            condition.argumentWords = expression
        } else {
            condition.drivingSQL = "number IN (SELECT value FROM json_each(?))"
            condition.drivingArguments = ["[\(numbers.map(String.init).joined(separator: ","))]"]
        }
        return condition
    }

    /// Tokens are hexadecimal, so they need no escaping.
    private static func sqlMatchingAny(of tokens: [String]) -> String {
        let tests = tokens.map { "instr(a.tokens, '\($0)') > 0" }
        return "1 IN (\(tests.joined(separator: ", ")))"
    }

    private static func fullTextQueryMatchingAny(of tokens: [String]) -> String {
        let phrases = tokens.map { "\"\($0)\"" }
        return "(\(phrases.joined(separator: " OR ")))"
    }

    private static func tokens(ofTaskName name: String) -> [String] {
        [true, false].map { ArgumentTerm(task: name, hasPositional: $0).plainToken }
    }

    private static let matches = "SELECT rowid FROM argument_words WHERE argument_words MATCH ?"

    fileprivate static func argumentNames(_ db: Database) throws -> [String] {
        try values(of: "name", db, limit: maxArgumentNames)
    }

    fileprivate static func isIndexed(_ token: String, _ db: Database) throws -> Bool {
        try Int64.fetchOne(db.cachedStatement(sql: "\(matches) LIMIT 1"), arguments: ["\"\(token)\""]) != nil
    }

    /// Selects a page by reading the index of arguments, in the order in which the tasks were stored. It is for
    /// conditions that are each met by many tasks. Nil if another index leads to fewer.
    static func numbers(
        byArgumentsAmong conditions: [TaskCondition],
        isDescending: Bool,
        after cursor: TaskPlace?,
        limit: Int,
        _ db: Database,
        many: Int
    ) throws -> SQL? {
        guard let expression = conditions.lazy.compactMap(\.argumentWords).first else { return nil }
        let others = conditions.filter { $0.kind != .arguments }
        let indexed = others.filter { $0.knownCount == nil }

        if !indexed.isEmpty {
            let sql = "SELECT count(*) FROM (\(matches) LIMIT \(many))"
            let count = try Int.fetchOne(db, sql: sql, arguments: [expression]) ?? 0
            // A range of time is read from its start, however many tasks it has.
            if count == many, indexed.contains(where: { $0.kind == .arrived }) { return nil }
            if try indexed.contains(where: { try $0.count(db, upTo: count) < count }) { return nil }
        }

        let comparison = isDescending ? "<" : ">"
        let direction = isDescending ? "DESC" : "ASC"
        let sql = """
            SELECT number FROM argument_words w CROSS JOIN tasks NOT INDEXED ON number = w.rowid
            WHERE argument_words MATCH ? AND w.rowid \(comparison) ? \(others.map { "AND \($0.sql) " }.joined())
            ORDER BY w.rowid \(direction) LIMIT \(limit)
            """
        let start: TaskCondition.Arguments = [expression, cursor?.number ?? (isDescending ? Int64.max : 0)]
        return (sql, start + others.flatMap(\.arguments))
    }
}
