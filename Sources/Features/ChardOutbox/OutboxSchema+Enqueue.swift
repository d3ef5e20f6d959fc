extension OutboxSchema {
    /// The function `chard.enqueue` and its helpers. It rejects, in the caller's transaction, the rows that
    /// ``OutboxTask`` would reject later.
    static let enqueue = #"""
        -- An option such as countdown: seconds or an interval from now, or a timestamp.
        CREATE OR REPLACE FUNCTION chard.time_option(value text) RETURNS timestamptz LANGUAGE sql AS $function$
          SELECT CASE
            WHEN value ~ '^\s*[-+]?[0-9.]+([eE][-+]?[0-9]+)?\s*$' THEN clock_timestamp() + value::float * interval '1 s'
            WHEN value ~* '^\s*([0-9]{4}-[0-9]{2}-|[-+]?infinity)' THEN value::timestamptz
            ELSE clock_timestamp() + value::interval
          END
        $function$;

        -- Whether arrays and objects are nested more than `levels` deep.
        CREATE OR REPLACE FUNCTION chard.is_nested(value json, levels int) RETURNS boolean LANGUAGE sql AS $function$
          SELECT CASE
            WHEN octet_length(value::text) - octet_length(replace(replace(value::text, '[', ''), '{', '')) <= levels THEN false
            -- jsonb rejects some escapes that json allows.
            ELSE regexp_replace(value::text, '\\u(0000|d[89a-f])', '\\u0020', 'gi')::jsonb
              @? format('strict $.**{%s}', levels + 1)::jsonpath
          END
        $function$;

        -- The size of headers as an AMQP table, where every value has a type and most have a length.
        CREATE OR REPLACE FUNCTION chard.amqp_size(headers json) RETURNS numeric LANGUAGE sql AS $function$
          SELECT sum(CASE jsonb_typeof(one)
            WHEN 'null' THEN 1
            WHEN 'boolean' THEN 2
            -- jsonb turns 1e3 into an integer, but it is sent as a float.
            WHEN 'number' THEN CASE
              WHEN one::text ~ '^-?[0-9]{1,9}$' AND (SELECT headers::text !~ '[0-9][eE][-+]?[0-9]+\s*[],}]') THEN 5
              ELSE 9
            END
            WHEN 'string' THEN 5 + octet_length(one #>> '{}')
            WHEN 'array' THEN 5
            ELSE 5 + (SELECT coalesce(sum(1 + octet_length(key)), 0) FROM jsonb_object_keys(one) key)
          END) FROM jsonb_path_query(headers::jsonb, 'strict $.**') one
        $function$;

        CREATE OR REPLACE FUNCTION chard.enqueue(
          task text, kwargs json DEFAULT '{}', args json DEFAULT '[]', options json DEFAULT '{}'
        ) RETURNS uuid LANGUAGE plpgsql AS $function$
        DECLARE
          id uuid;
          own_id text;
          queue text;
          eta timestamptz;
          expires timestamptz;
          priority int := 0;
          headers json := '{}';
          size bigint;
          problem text;
        BEGIN
          IF coalesce(json_typeof(kwargs), 'null') = 'null' THEN kwargs := '{}'; END IF;
          IF coalesce(json_typeof(args), 'null') = 'null' THEN args := '[]'; END IF;
          IF coalesce(json_typeof(options), 'null') = 'null' THEN options := '{}'; END IF;
          IF coalesce(task, '') = '' THEN
            RAISE 'chard.enqueue: the name of a task is missing' USING ERRCODE = '22023';
          END IF;
          size := octet_length(kwargs::text)::bigint + octet_length(args::text);
          problem := CASE
            WHEN json_typeof(kwargs) <> 'object' THEN 'kwargs must be an object, e.g. {"to": 7}'
            WHEN json_typeof(args) <> 'array' THEN 'args must be an array, e.g. [7]'
            WHEN json_typeof(options) <> 'object' THEN 'options must be an object, e.g. {"queue": "mail"}'
            WHEN size > 128 * 1024 * 1024 THEN 'the arguments are larger than 128 MiB'
          END;
          IF problem IS NULL AND size > 250 THEN
            IF chard.is_nested(kwargs, 126) OR chard.is_nested(args, 126) THEN
              problem := 'the arguments are nested more than 126 levels deep';
            END IF;
          END IF;

          IF problem IS NULL AND options::text <> '{}' THEN
            SELECT key INTO problem FROM json_object_keys(options) key
            WHERE key <> ALL (ARRAY['queue', 'countdown', 'eta', 'expires', 'priority', 'headers', 'task_id']);
            IF problem IS NOT NULL THEN
              RAISE 'chard.enqueue(%): unknown option %', task, problem USING ERRCODE = '22023',
                HINT = 'known: queue, countdown, eta, expires, priority, headers, task_id';
            END IF;
            own_id := options->>'task_id';
            queue := options->>'queue';
            priority := coalesce((options->>'priority')::int, 0);
            headers := coalesce(options->>'headers', '{}');
            eta := coalesce((options->>'eta')::timestamptz, chard.time_option(options->>'countdown'));
            expires := chard.time_option(options->>'expires');
            problem := CASE
              WHEN priority NOT BETWEEN 0 AND 255 THEN 'priority must be from 0 to 255'
              WHEN json_typeof(options->'queue') IN ('object', 'array') OR octet_length(queue) NOT BETWEEN 1 AND 255
                THEN 'queue must be a name of 1 to 255 bytes'
              WHEN queue LIKE 'amq.%' AND queue NOT LIKE 'amq.gen-%' THEN 'RabbitMQ reserves queue names that start with amq.'
              WHEN json_typeof(options->'task_id') IN ('object', 'array') OR octet_length(own_id) NOT BETWEEN 1 AND 255
                THEN 'task_id must be a string of 1 to 255 bytes'
              WHEN eta < '0001-01-01Z' OR eta >= '10000-01-01Z' THEN 'eta must be between the years 1 and 9999'
              WHEN expires > clock_timestamp() + interval '87600 hours'
                THEN 'expires must be within ten years; pass seconds from now or a timestamp, not seconds since 1970'
              WHEN json_typeof(headers) <> 'object' THEN 'headers must be an object, e.g. {"tenant": 7}'
            END;
          END IF;

          IF problem IS NULL AND octet_length(task) + octet_length(headers::text) > 128000 THEN
            problem := 'the task name and the headers are larger than 128,000 bytes; pass large values as arguments';
          ELSIF problem IS NULL AND headers::text <> '{}' THEN
            problem := CASE
              WHEN chard.is_nested(headers, 33) THEN 'the headers are nested more than 32 levels deep'
              -- No JSON grows more than fivefold, so small headers need no count.
              WHEN CASE WHEN octet_length(task) + 5 * octet_length(headers::text) > 128000
                THEN octet_length(task) + chard.amqp_size(headers) > 128000 END
                THEN 'the task name and the headers are larger than 128,000 bytes in AMQP; pass large values as arguments'
              WHEN EXISTS (
                SELECT FROM jsonb_path_query(headers::jsonb, 'strict $.** ? (@.type() == "object")') one,
                  jsonb_object_keys(one) key WHERE octet_length(key) > 255
              ) THEN 'the name of a header is longer than 255 bytes'
              WHEN EXISTS (
                SELECT FROM jsonb_each(headers::jsonb) WHERE key IN ('CC', 'BCC')
                  AND (jsonb_typeof(value) <> 'array' OR value @? 'strict $[*] ? (@.type() != "string")')
              ) THEN 'RabbitMQ routes by the headers CC and BCC, so they must be arrays of strings'
            END;
          END IF;
          IF problem IS NOT NULL THEN
            RAISE 'chard.enqueue(%): %', left(task, 200), problem USING ERRCODE = '22023';
          END IF;

          IF own_id IS NULL THEN
            id := gen_random_uuid();
          ELSIF own_id ~* '^(([0-9a-f]{4}-?){7}[0-9a-f]{4}|\{([0-9a-f]{4}-?){7}[0-9a-f]{4}\})$' THEN
            id := own_id;
          ELSE
            -- The column and the result are UUIDs, so any other ID travels in its header.
            headers := headers::jsonb || jsonb_build_object('id', own_id);
          END IF;
          INSERT INTO chard.outbox (task_id, name, args, kwargs, queue, eta, expires, priority, headers, created)
          VALUES (
            coalesce(id, gen_random_uuid()), task, args, kwargs, queue, eta, expires, priority, headers, clock_timestamp()
          );
          RETURN id;
        END
        $function$;
        """#
}
