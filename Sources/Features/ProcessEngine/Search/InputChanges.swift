import ChardPostgres

/// What one transaction changes in the index of inputs.
struct InputChanges {
    /// The inputs to index, as one array for each column.
    private struct Rows {
        var processes = ArrayText()
        var started = ArrayText()
        var keys = ArrayText()
        var count = 0
    }

    private var added = Rows()
    /// The processes whose input was replaced, so that their old entries must be deleted.
    private var corrected: [String] = []

    /// Indexes the input of a process.
    ///
    /// - Parameters:
    ///   - keys: The index keys of the input, as a PostgreSQL array.
    ///   - started: When the process started, in milliseconds since 1970.
    ///   - isNew: Whether the process had no input before.
    mutating func add(_ process: String, _ keys: String, started: Int, isNew: Bool) {
        if !isNew { corrected.append(process) }
        guard !isNew || keys != "{}" else { return }
        added.processes.append(process)
        added.started.append(started)
        added.keys.append(keys)
        added.count += 1
    }

    /// The statements that apply the changes. They must run after the processes are stored.
    var statements: [PostgresStatement] {
        var statements: [PostgresStatement] = []
        if !corrected.isEmpty {
            statements.append(PostgresStatement(Self.deleteEntries, [ArrayText.of(corrected)]))
            statements.append(PostgresStatement(Self.update, [added.processes.value, added.keys.value]))
        }
        if added.count > 0 {
            statements.append(
                PostgresStatement(Self.insert, [added.processes.value, added.started.value, added.keys.value])
            )
        }
        return statements
    }

    /// Deletes the index entries of the processes in `$1`.
    static let deleteEntries = """
        DELETE FROM chard.process_inputs i USING (
          SELECT id, started, unnest(keys) AS key FROM chard.processes WHERE id = ANY ($1::uuid[])
        ) p WHERE i.key = p.key AND i.started = p.started AND i.process = p.id
        """

    /// Stores the keys in the rows of their processes.
    static func storeKeys(_ keys: [(process: String, keys: String)]) -> PostgresStatement {
        PostgresStatement(update, [ArrayText.of(keys.map(\.process)), ArrayText.of(keys.map(\.keys))])
    }

    private static let update = """
        UPDATE chard.processes p SET keys = r.keys::bigint[] FROM unnest($1::uuid[], $2::text[]) AS r (process, keys)
        WHERE p.id = r.process
        """

    private static let insert = """
        INSERT INTO chard.process_inputs (key, started, process)
        SELECT key, to_timestamp(r.started / 1000.0), r.process
        FROM unnest($1::uuid[], $2::bigint[], $3::text[]) AS r (process, started, keys), unnest(r.keys::bigint[]) AS key
        ON CONFLICT DO NOTHING
        """
}
