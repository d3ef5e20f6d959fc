import GRDB

/// Single values that the history keeps of itself.
package enum Facts {
    package static func add(_ difference: Int, to name: String, _ db: Database) throws {
        guard difference != 0 else { return }
        try db.cachedStatement(
            sql: "INSERT INTO facts VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = value + excluded.value"
        ).execute(arguments: [name, difference])
    }

    /// How many tasks there are, and how many of each state, in facts of their own: counting them takes long.
    ///
    /// - Parameter states: By how many each has grown.
    static func addTasks(_ states: [String: Int], _ db: Database) throws {
        for (state, difference) in states { try add(difference, to: tasks(in: state), db) }
        try add(states.values.reduce(0, +), to: "tasks", db)
    }

    package static func tasks(in state: String) -> String { "tasks in \(state)" }

    static func set(_ value: Double, _ name: String, _ db: Database) throws {
        try db.cachedStatement(
            sql: "INSERT INTO facts VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value"
        ).execute(arguments: [name, value])
    }

    static func number(_ name: String, _ db: Database) throws -> Double? {
        try Double.fetchOne(db, sql: "SELECT value FROM facts WHERE name = ?", arguments: [name])
    }
}
