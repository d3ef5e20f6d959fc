/// The tables and functions of the outbox. Running the SQL again is safe, and upgrades an outbox of 0.1.0.
///
/// Relays and callers of 0.1.0 depend on the columns, their order and types, and the signature of `chard.enqueue`.
package enum OutboxSchema {
    package static let sql = ([tables, enqueue] + jsonbOverloads + [enqueueMessages, retryRefused]).joined(
        separator: "\n\n"
    )

    private static let tables = """
        CREATE SCHEMA IF NOT EXISTS chard;

        CREATE TABLE IF NOT EXISTS chard.outbox (
          id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
          task_id uuid NOT NULL,
          name text NOT NULL,
          args json, -- NULL if kwargs holds a complete message from Python
          kwargs json NOT NULL,
          queue text,
          eta timestamptz,
          expires timestamptz,
          priority smallint NOT NULL,
          headers json NOT NULL,
          created timestamptz NOT NULL
        );

        CREATE TABLE IF NOT EXISTS chard.outbox_refused (LIKE chard.outbox, reason text NOT NULL);

        DO $upgrade$
        DECLARE
          usual_timeout text := current_setting('lock_timeout');
        BEGIN
          IF (SELECT attnotnull FROM pg_attribute WHERE attrelid = 'chard.outbox'::regclass AND attname = 'args') THEN
            -- New transactions wait behind this lock, so it must not wait long for an old one.
            PERFORM set_config('lock_timeout', '3s', true);
            ALTER TABLE chard.outbox ALTER args DROP NOT NULL;
            ALTER TABLE chard.outbox_refused ALTER args DROP NOT NULL;
            PERFORM set_config('lock_timeout', usual_timeout, true);
          END IF;
          IF to_regtype('chard.task_name') IS NULL THEN
            CREATE DOMAIN chard.task_name AS text;
            CREATE DOMAIN chard.json_argument AS json;
            CREATE DOMAIN chard.jsonb_argument AS jsonb;
          END IF;
        EXCEPTION WHEN lock_not_available THEN
          RAISE 'cannot upgrade chard.outbox while a long transaction uses it' USING ERRCODE = '55P03',
            HINT = 'run the upgrade again';
        END
        $upgrade$;
        """

    /// PostgreSQL does not convert jsonb arguments to json, so each combination needs a function. Omitted arguments and
    /// untyped literals fit several of them, and the domains break the tie: a domain is never an exact match. The
    /// winner is the json function if it fits, and otherwise the one with the most jsonb parameters.
    private static let jsonbOverloads = [
        ("jsonb", "jsonb", "jsonb"),
        ("json", "chard.jsonb_argument", "chard.jsonb_argument"),
        ("chard.jsonb_argument", "json", "chard.jsonb_argument"),
        ("chard.jsonb_argument", "chard.jsonb_argument", "json"),
        ("chard.jsonb_argument", "chard.json_argument", "chard.json_argument"),
        ("chard.json_argument", "chard.jsonb_argument", "chard.json_argument"),
        ("chard.json_argument", "chard.json_argument", "chard.jsonb_argument"),
    ].map { kwargs, args, options in
        """
        CREATE OR REPLACE FUNCTION chard.enqueue(
          task chard.task_name, kwargs \(kwargs) DEFAULT NULL,
          args \(args) DEFAULT NULL, options \(options) DEFAULT NULL
        ) RETURNS uuid LANGUAGE sql AS 'SELECT chard.enqueue(task::text, kwargs::json, args::json, options::json)';
        """
    }

    /// The function that `chard_worker.outbox` calls. That module validates the messages, so the function does not.
    private static let enqueueMessages = """
        CREATE OR REPLACE FUNCTION chard.enqueue_messages(messages text) RETURNS void LANGUAGE sql AS $function$
          INSERT INTO chard.outbox (task_id, name, kwargs, queue, expires, priority, headers, created)
          SELECT task_id, name, envelope, queue, clock_timestamp() + ttl * interval '1 s', 0, '{}', clock_timestamp()
          FROM json_to_recordset(messages::json) message (task_id uuid, name text, envelope json, queue text, ttl float)
        $function$;
        """

    /// The function with which an operator moves all rejected rows back into the outbox.
    private static let retryRefused = """
        CREATE OR REPLACE FUNCTION chard.retry_refused() RETURNS bigint LANGUAGE sql AS $function$
          WITH back AS (DELETE FROM chard.outbox_refused RETURNING *), tasks AS (
            INSERT INTO chard.outbox (task_id, name, args, kwargs, queue, eta, expires, priority, headers, created)
            SELECT task_id, name, args, kwargs, queue, eta, expires, priority, headers, clock_timestamp() FROM back ORDER BY id
            RETURNING 1
          ) SELECT count(*) FROM tasks
        $function$;
        """
}
