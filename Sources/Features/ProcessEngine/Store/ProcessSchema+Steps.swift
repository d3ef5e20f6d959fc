/// The migrations, in order. Never change one, because a database may be at any of them.
extension ProcessSchema {
    static let steps = [tables, search, artifacts, quotas, ends, requests]

    /// The first tables. The statements are idempotent, because databases that predate the migrations have these
    /// tables.
    private static let tables = """
        CREATE TABLE IF NOT EXISTS chard.process_definitions (
          name text NOT NULL,
          version text NOT NULL,
          source text NOT NULL,
          publisher text NOT NULL DEFAULT '',
          published timestamptz NOT NULL DEFAULT now(),
          retired timestamptz,
          PRIMARY KEY (name, version)
        );

        -- Room on each page lets a row change in place: no index has a column that changes with every step.
        CREATE TABLE IF NOT EXISTS chard.processes (
          id uuid PRIMARY KEY,
          name text NOT NULL,
          version text NOT NULL,
          project text,
          parent uuid,
          replies boolean NOT NULL,
          status text NOT NULL,
          started timestamptz NOT NULL,
          changed timestamptz NOT NULL,
          ended timestamptz,
          wake_at timestamptz,
          reason text,
          events integer NOT NULL,
          snapshot integer NOT NULL,
          state json NOT NULL
        ) WITH (fillfactor = 50);
        CREATE INDEX IF NOT EXISTS processes_started ON chard.processes (started, id);
        CREATE INDEX IF NOT EXISTS processes_name ON chard.processes (name, started, id);
        CREATE INDEX IF NOT EXISTS processes_open ON chard.processes (status, started, id) WHERE status <> 'completed';
        CREATE INDEX IF NOT EXISTS processes_project ON chard.processes (project, started, id) WHERE project IS NOT NULL;
        CREATE INDEX IF NOT EXISTS processes_turns ON chard.processes (project, status, started, id)
          WHERE project IS NOT NULL AND parent IS NULL AND ended IS NULL;
        CREATE INDEX IF NOT EXISTS processes_parent ON chard.processes (parent) WHERE parent IS NOT NULL;
        CREATE INDEX IF NOT EXISTS processes_wake ON chard.processes (wake_at) WHERE wake_at IS NOT NULL;

        -- Each row is one transition: all that it changed.
        CREATE TABLE IF NOT EXISTS chard.process_events (
          process uuid NOT NULL,
          number integer NOT NULL,
          time timestamptz NOT NULL,
          events json NOT NULL,
          PRIMARY KEY (process, number)
        );

        -- What transitions have caused and the broker has not confirmed yet.
        CREATE TABLE IF NOT EXISTS chard.process_messages (
          id bigint PRIMARY KEY,
          driver integer NOT NULL,
          message json NOT NULL
        );

        -- Who drives processes. What one that is not seen any more has left, others send.
        CREATE TABLE IF NOT EXISTS chard.process_drivers (
          id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
          name text NOT NULL,
          seen timestamptz NOT NULL
        );

        -- How many processes of a project run at once; of others as many as are started.
        CREATE TABLE IF NOT EXISTS chard.process_limits (
          project text PRIMARY KEY,
          running integer NOT NULL
        );

        CREATE TABLE IF NOT EXISTS chard.process_approvals (
          process uuid NOT NULL,
          step text NOT NULL,
          role text,
          since timestamptz NOT NULL,
          until timestamptz,
          PRIMARY KEY (process, step)
        );
        """

    /// Indexes processes by input and by version. `keys` holds a process's keys in `process_inputs`.
    private static let search = """
        ALTER TABLE chard.processes ADD COLUMN keys bigint[];
        CREATE TABLE chard.process_inputs (
          key bigint NOT NULL,
          started timestamptz NOT NULL,
          process uuid NOT NULL,
          PRIMARY KEY (key, started, process)
        );
        CREATE INDEX processes_version ON chard.processes (name, version, started, id);

        -- Keepers add what was started before this, and what earlier workers start beside them for an hour.
        CREATE TABLE chard.process_indexing (started timestamptz NOT NULL, process uuid NOT NULL, until timestamptz NOT NULL);
        INSERT INTO chard.process_indexing
        SELECT '-infinity', '00000000-0000-0000-0000-000000000000', now() + interval '1 h'
        WHERE EXISTS (SELECT 1 FROM chard.processes);
        """

    /// The tables of large values, compressed with zstd and keyed by the SHA-256 of their JSON, and of the processes
    /// that use them.
    private static let artifacts = """
        CREATE TABLE chard.process_artifacts (id text PRIMARY KEY, value bytea NOT NULL);
        ALTER TABLE chard.process_artifacts ALTER value SET STORAGE EXTERNAL;
        CREATE TABLE chard.process_artifact_uses (
          artifact text NOT NULL,
          process uuid NOT NULL,
          PRIMARY KEY (process, artifact)
        );
        CREATE INDEX process_artifact_uses_artifact ON chard.process_artifact_uses (artifact);
        """

    /// A project's daily quota, and its count for the latest day.
    private static let quotas = """
        ALTER TABLE chard.process_limits ALTER running DROP NOT NULL, ADD COLUMN a_day integer,
          ADD COLUMN day date NOT NULL DEFAULT '-infinity', ADD COLUMN begun integer NOT NULL DEFAULT 0;
        """

    /// An index of recently ended processes, for alerts.
    private static let ends = """
        CREATE INDEX processes_ended ON chard.processes (ended) WHERE ended IS NOT NULL AND parent IS NULL;
        """

    /// Adds users' own IDs, the second definition language, canvases, early requests, and the polling of stored
    /// results.
    private static let requests = """
        ALTER TABLE chard.process_definitions ADD COLUMN language integer NOT NULL DEFAULT 1;
        ALTER TABLE chard.processes ADD COLUMN label text, ADD COLUMN callers json, ADD COLUMN poll_at timestamptz;
        UPDATE chard.processes SET poll_at = now() WHERE status <> 'completed' AND status IN ('running', 'undoing', 'stuck');
        CREATE INDEX processes_poll ON chard.processes (poll_at) WHERE poll_at IS NOT NULL;
        CREATE INDEX process_messages_unowned ON chard.process_messages (id) WHERE driver = 0;

        CREATE TABLE chard.process_requests (
          process uuid NOT NULL,
          task text NOT NULL,
          number bigint GENERATED ALWAYS AS IDENTITY,
          label text NOT NULL,
          received timestamptz NOT NULL DEFAULT now(),
          request json,
          PRIMARY KEY (process, task)
        );
        CREATE INDEX process_requests_received ON chard.process_requests (received);
        """
}
