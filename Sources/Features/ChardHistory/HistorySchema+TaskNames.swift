extension HistorySchema {
    /// The migration that adds the columns for resource usage and waiting times, and the tables of `OutcomeBatch`.
    static let taskNames = """
        ALTER TABLE tasks ADD COLUMN cpu_time REAL;
        ALTER TABLE tasks ADD COLUMN memory INTEGER;
        ALTER TABLE tasks ADD COLUMN memory_growth INTEGER;
        ALTER TABLE tasks ADD COLUMN memory_peak INTEGER;
        ALTER TABLE tasks ADD COLUMN child INTEGER;
        ALTER TABLE tasks ADD COLUMN out_of_memory INTEGER;
        ALTER TABLE tasks ADD COLUMN queue_time REAL;
        ALTER TABLE tasks ADD COLUMN sent_attempt INTEGER;
        ALTER TABLE series ADD COLUMN queue_time BLOB;
        ALTER TABLE series ADD COLUMN cpu_time REAL NOT NULL DEFAULT 0;
        ALTER TABLE series ADD COLUMN cpu_runs INTEGER NOT NULL DEFAULT 0;
        ALTER TABLE series ADD COLUMN memory_growth REAL NOT NULL DEFAULT 0;
        ALTER TABLE series ADD COLUMN memory_runs INTEGER NOT NULL DEFAULT 0;
        ALTER TABLE series ADD COLUMN memory_peak INTEGER NOT NULL DEFAULT 0;
        ALTER TABLE series ADD COLUMN out_of_memory INTEGER NOT NULL DEFAULT 0;
        CREATE TABLE outcomes (
          step INTEGER NOT NULL, name TEXT NOT NULL, time INTEGER NOT NULL, worker TEXT NOT NULL, version TEXT NOT NULL,
          succeeded INTEGER NOT NULL, failed INTEGER NOT NULL, retried INTEGER NOT NULL,
          PRIMARY KEY (step, name, time, worker, version)
        ) WITHOUT ROWID;
        CREATE INDEX outcomes_time ON outcomes(step, time);
        CREATE TABLE causes (
          step INTEGER NOT NULL, name TEXT NOT NULL, time INTEGER NOT NULL, exception TEXT NOT NULL,
          is_retried INTEGER NOT NULL, count INTEGER NOT NULL, first REAL NOT NULL, last REAL NOT NULL,
          task TEXT NOT NULL, PRIMARY KEY (step, name, time, exception, is_retried)
        ) WITHOUT ROWID;
        CREATE INDEX causes_time ON causes(step, time);
        \(earlierCauses)
        """

    /// Counts the newest failures and retries of an existing history.
    private static let earlierCauses = """
        WITH attempts(name, time, text, is_retried, task) AS (
          SELECT * FROM (
            SELECT t.name, t.timestamp, x.exception, 0, t.id
            FROM tasks t INDEXED BY tasks_state_timestamp LEFT JOIN texts x ON x.number = t.number
            WHERE t.state = 'FAILURE' ORDER BY t.timestamp DESC LIMIT 20000
          )
          UNION ALL
          SELECT * FROM (
            SELECT t.name, m.time, m.text, 1, t.id FROM moments m CROSS JOIN tasks t ON t.number = m.task
            WHERE m.type = 'task-retried' ORDER BY m.task DESC LIMIT 20000
          )
        ), typed AS (
          SELECT *, coalesce(substr(text, 1, instr(text || '(', '(') - 1), '') AS type FROM attempts
        )
        INSERT INTO causes
        SELECT column1, name, CAST(time / column1 AS INTEGER) * column1,
          CASE WHEN length(type) > 100 OR type GLOB '*[^A-Za-z0-9_.]*' THEN '' ELSE type END,
          is_retried, 1, time, time, task
        FROM typed, (VALUES (60), (300), (3600)) WHERE true
        ON CONFLICT (step, name, time, exception, is_retried) DO UPDATE SET
          count = count + 1, first = min(first, excluded.first), last = max(last, excluded.last),
          task = CASE WHEN excluded.last >= last THEN excluded.task ELSE task END;
        """
}
