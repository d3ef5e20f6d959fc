import ChardCrypto
import ChardMonitorModel
import GRDB

/// Writes the index of the tasks' arguments.
///
/// The table `arguments` holds each task's tokens, to check one task quickly. `argument_words` finds the tasks that
/// have a token. It is a full-text index because that only appends, whereas a B-tree would change a random page for
/// each value.
struct ArgumentIndex {
    /// The name of the fact that holds a task number. Tasks up to it were stored by an earlier release, and are not in
    /// the index yet.
    private static let backlogFact = "arguments unindexed until"

    static let schema = """
        CREATE TABLE arguments (number INTEGER PRIMARY KEY, tokens TEXT NOT NULL);
        CREATE VIRTUAL TABLE argument_words USING fts5(
          tokens, content='arguments', content_rowid='number', detail='none', columnsize=0, tokenize='ascii'
        );
        INSERT INTO facts SELECT '\(backlogFact)', coalesce(max(number), 0) FROM tasks;
        """

    /// The new tokens of one task.
    private struct Change {
        var number: Int64
        var tokens: String
        /// Whether the index may already have tokens of the task.
        var isReplacement: Bool
    }

    private var changes: [Change] = []

    /// Notes a task whose name or arguments may have changed.
    mutating func note(_ row: TaskRow, before: TaskRow?, keys: KeyRing?) {
        let task = row.record
        let old = before?.record
        guard let number = row.number, task.args != nil || task.kwargs != nil,
            (task.name, task.args, task.kwargs) != (old?.name, old?.args, old?.kwargs)
        else { return }

        let tokens = Self.tokens(of: row) { $0.token(keys) }
        changes.append(Change(number: number, tokens: tokens, isReplacement: before != nil))
    }

    /// Writes the changes by ascending task number, because FTS5 starts a new segment whenever a row ID decreases.
    func write(to db: Database) throws {
        for change in changes.sorted(by: { $0.number < $1.number }) {
            if change.isReplacement { try Self.delete(change.number, db) }
            guard !change.tokens.isEmpty else { continue }
            try Self.insert(change, into: db)
        }
    }

    private static func insert(_ change: Change, into db: Database) throws {
        let values: StatementArguments = [change.number, change.tokens]
        let insertTokens = try db.cachedStatement(sql: "INSERT INTO arguments VALUES (?, ?)")
        try insertTokens.execute(arguments: values)
        let insertWords = try db.cachedStatement(sql: "INSERT INTO argument_words (rowid, tokens) VALUES (?, ?)")
        try insertWords.execute(arguments: values)
    }

    /// Removes the task with this number from the index.
    static func delete(_ number: Int64, _ db: Database) throws {
        let stored = try db.cachedStatement(sql: "SELECT tokens FROM arguments WHERE number = ?")
        guard let tokens = try String.fetchOne(stored, arguments: [number]) else { return }
        let deleteWords = "INSERT INTO argument_words (argument_words, rowid, tokens) VALUES ('delete', ?, ?)"
        try db.cachedStatement(sql: deleteWords).execute(arguments: [number, tokens])
        try db.cachedStatement(sql: "DELETE FROM arguments WHERE number = ?").execute(arguments: [number])
    }

    /// The tokens of a task's arguments and name, separated by spaces.
    private static func tokens(of row: TaskRow, _ token: (ArgumentTerm) -> String?) -> String {
        var terms: [ArgumentTerm] = []
        for (name, text) in ArgumentScanner.keywords(row.record.kwargs ?? "") {
            if let value = ArgumentValue(printed: text) { terms.append(ArgumentTerm(keyword: name, value: value)) }
        }
        guard let task = row.record.name else { return terms.compactMap(token).joined(separator: " ") }

        let positional = ArgumentScanner.positional(row.record.args ?? "")
        for (position, text) in positional.enumerated() {
            guard let value = ArgumentValue(printed: text) else { continue }
            terms.append(ArgumentTerm(task: task, position: position, value: value))
        }

        guard !terms.isEmpty else { return "" }
        let name = ArgumentTerm(task: task, hasPositional: !positional.isEmpty)
        return (terms.compactMap(token) + [name.plainToken]).joined(separator: " ")
    }

    // MARK: Histories of earlier releases

    /// Adds the newest tasks that are not in the index yet.
    ///
    /// - Returns: Whether more remain.
    static func catchUp(_ db: Database, keys: KeyRing?, limit: Int) throws -> Bool {
        guard let last = try Facts.number(backlogFact, db), last > 0 else { return false }
        let rows = try Row.fetchAll(
            db,
            sql: "\(TaskRow.read) WHERE t.number <= ? ORDER BY t.number DESC LIMIT ?",
            arguments: [Int64(last), limit]
        ).map(TaskRow.init)

        var index = ArgumentIndex()
        for row in rows {
            guard let number = row.number else { continue }
            let wasEncrypted = (row.storedTexts.args, row.storedTexts.kwargs) != (row.record.args, row.record.kwargs)
            let tokens = tokens(of: row) { wasEncrypted && keys == nil ? $0.keyedToken : $0.token(keys) }
            index.changes.append(Change(number: number, tokens: tokens, isReplacement: true))
        }
        try index.write(to: db)

        let lastUnindexed = rows.count < limit ? 0 : (rows.last?.number ?? 1) - 1
        try Facts.set(Double(lastUnindexed), backlogFact, db)
        return lastUnindexed > 0
    }

    /// When the newest task that is not in the index yet arrived; nil if there is none.
    static func backlogEnd(_ db: Database) throws -> Double? {
        guard let last = try Facts.number(backlogFact, db), last > 0 else { return nil }
        return try Double.fetchOne(
            db,
            sql: "SELECT arrived FROM tasks WHERE number <= ? ORDER BY number DESC LIMIT 1",
            arguments: [Int64(last)]
        )
    }
}
