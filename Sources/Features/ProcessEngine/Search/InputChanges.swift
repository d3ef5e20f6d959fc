import ChardPostgres

/// What one transaction changes in the index of inputs.
struct InputChanges {
    private var found = (processes: ArrayText(), started: ArrayText(), keys: ArrayText(), count: 0)
    private var corrected: [String] = []

    /// - Parameters:
    ///   - keys: As a PostgreSQL array.
    ///   - started: Milliseconds since 1970.
    ///   - isNew: Whether it had no input before.
    mutating func add(_ process: String, _ keys: String, started: Int, isNew: Bool) {
        if !isNew { corrected.append(process) }
        guard !isNew || keys != "{}" else { return }
        found.processes.append(process)
        found.started.append(started)
        found.keys.append(keys)
        found.count += 1
    }

    /// Run these after the processes are stored.
    var statements: [PostgresStatement] {
        var statements: [PostgresStatement] = []
        let values = [found.processes.value, found.started.value, found.keys.value]
        if !corrected.isEmpty {
            statements.append(PostgresStatement(Self.forget, [ArrayText.of(corrected)]))
            statements.append(PostgresStatement(Self.update, [values[0], values[2]]))
        }
        if found.count > 0 { statements.append(PostgresStatement(Self.insert, values)) }
        return statements
    }

    static let forget = """
        DELETE FROM chard.process_inputs i USING (
          SELECT id, started, unnest(keys) AS key FROM chard.processes WHERE id = ANY ($1::uuid[])
        ) p WHERE i.key = p.key AND i.started = p.started AND i.process = p.id
        """

    /// Stores the keys in the rows of their processes.
    static func noting(_ keys: [(process: String, keys: String)]) -> PostgresStatement {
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
