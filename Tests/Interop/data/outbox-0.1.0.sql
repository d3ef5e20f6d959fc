-- The output of `chard relay install --print` in 0.1.0.
CREATE SCHEMA IF NOT EXISTS chard;

CREATE TABLE IF NOT EXISTS chard.outbox (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  task_id uuid NOT NULL,
  name text NOT NULL,
  args json NOT NULL,
  kwargs json NOT NULL,
  queue text,
  eta timestamptz,
  expires timestamptz,
  priority smallint NOT NULL,
  headers json NOT NULL,
  created timestamptz NOT NULL
);

CREATE TABLE IF NOT EXISTS chard.outbox_refused (LIKE chard.outbox, reason text NOT NULL);

CREATE OR REPLACE FUNCTION chard.enqueue(
  task text, kwargs json DEFAULT '{}', args json DEFAULT '[]', options json DEFAULT '{}'
) RETURNS uuid LANGUAGE plpgsql AS $function$
DECLARE
  id uuid := coalesce((options->>'task_id')::uuid, gen_random_uuid());
  unknown text;
BEGIN
  IF coalesce(task, '') = '' THEN
    RAISE 'chard.enqueue: the name of a task is missing' USING ERRCODE = '22023';
  ELSIF json_typeof(kwargs) IS DISTINCT FROM 'object' THEN
    RAISE 'chard.enqueue(%): kwargs must be an object, e.g. {"to": 7}', task USING ERRCODE = '22023';
  ELSIF json_typeof(args) IS DISTINCT FROM 'array' THEN
    RAISE 'chard.enqueue(%): args must be an array, e.g. [7]', task USING ERRCODE = '22023';
  ELSIF json_typeof(options) IS DISTINCT FROM 'object' THEN
    RAISE 'chard.enqueue(%): options must be an object, e.g. {"queue": "mail"}', task USING ERRCODE = '22023';
  END IF;
  IF options::text <> '{}' THEN
    SELECT key INTO unknown FROM json_object_keys(options) key
    WHERE key <> ALL (ARRAY['queue', 'countdown', 'eta', 'expires', 'priority', 'headers', 'task_id']);
    IF unknown IS NOT NULL THEN
      RAISE 'chard.enqueue(%): unknown option %', task, unknown USING ERRCODE = '22023',
        HINT = 'known: queue, countdown, eta, expires, priority, headers, task_id';
    ELSIF json_typeof(options->'headers') <> 'object' OR (options->>'priority')::int NOT BETWEEN 0 AND 255
      OR length(options->>'queue') NOT BETWEEN 1 AND 255 THEN
      RAISE 'chard.enqueue(%): headers must be an object, priority 0 to 255, and queue a name', task
        USING ERRCODE = '22023';
    END IF;
  END IF;
  INSERT INTO chard.outbox (task_id, name, args, kwargs, queue, eta, expires, priority, headers, created) VALUES (
    id, task, args, kwargs, options->>'queue',
    coalesce((options->>'eta')::timestamptz, clock_timestamp() + (options->>'countdown')::float * interval '1 s'),
    clock_timestamp() + (options->>'expires')::float * interval '1 s',
    coalesce((options->>'priority')::smallint, 0), coalesce(options->'headers', '{}'), clock_timestamp()
  );
  RETURN id;
END
$function$;

CREATE OR REPLACE FUNCTION chard.retry_refused() RETURNS bigint LANGUAGE sql AS $function$
  WITH back AS (DELETE FROM chard.outbox_refused RETURNING *), tasks AS (
    INSERT INTO chard.outbox (task_id, name, args, kwargs, queue, eta, expires, priority, headers, created)
    SELECT task_id, name, args, kwargs, queue, eta, expires, priority, headers, clock_timestamp() FROM back ORDER BY id
    RETURNING 1
  ) SELECT count(*) FROM tasks
$function$;
