import ChardPostgres

/// The rules that an app's table must follow so that its tenants are isolated and can move.
///
/// Every key must include `tenant_id`, because key checks bypass row-level security, and values that are unique only on
/// one server collide in a move.
enum AppTableRules {
    /// Describes the first violation and how to fix it. Returns nil if all tables follow the rules.
    static func firstProblem(on connection: PostgresConnection) async throws -> String? {
        try await connection.query(firstProblemQuery).first?.text("problem")
    }

    private static let firstProblemQuery = #"""
        WITH app AS (\#(AppRelations.catalog)), tenant_tables AS (SELECT * FROM app WHERE tenant IS NOT NULL)
        SELECT 1 AS rank, format('%s.tenant_id has the type %s; make it int', name, atttypid::regtype) AS problem
        FROM tenant_tables t JOIN pg_attribute ON attrelid = t.oid AND attnum = tenant
        WHERE atttypid NOT IN ('int'::regtype, 'bigint'::regtype)

        UNION ALL
        SELECT 2, format('table %s has no primary key; add one, such as PRIMARY KEY (tenant_id, id)', name)
        FROM tenant_tables t WHERE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = t.oid AND indisprimary)

        UNION ALL
        SELECT 3, format('a key of table %s does not include tenant_id; write it as: %s', name, regexp_replace(
            coalesce(pg_get_constraintdef(c.oid), pg_get_indexdef(indexrelid)), '\(',
            CASE WHEN indisexclusion THEN '(tenant_id WITH =, ' ELSE '(tenant_id, ' END))
        FROM tenant_tables t JOIN pg_index ON indrelid = t.oid AND (indisunique OR indisexclusion)
            LEFT JOIN pg_constraint c ON conindid = indexrelid AND contype <> 'f'
        WHERE tenant <> ALL ((indkey::int2[])[0:indnkeyatts - 1])

        UNION ALL
        SELECT 4, format('the foreign key %I of table %s does not link tenant_id to %s.tenant_id; write it as: '
            'FOREIGN KEY (tenant_id, ...) REFERENCES %3$s (tenant_id, ...)', conname, child.name, parent.name)
        FROM pg_constraint JOIN app child ON child.oid = conrelid JOIN tenant_tables parent ON parent.oid = confrelid
        WHERE conkey[array_position(confkey, parent.tenant)] IS DISTINCT FROM child.tenant

        UNION ALL
        SELECT 5, format('the foreign key %I of table %s refers to agent_data, which prevents moves; remove it',
            conname, name)
        FROM pg_constraint JOIN app ON app.oid = conrelid WHERE confrelid = 'public.agent_data'::regclass

        UNION ALL
        SELECT 6, format('the foreign key %I of table %s would set tenant_id to NULL; name the other columns, as in: '
            'ON DELETE SET NULL (%s)', conname, name, (
                SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute
                WHERE attrelid = t.oid AND attnum = ANY (conkey) AND attnum <> tenant))
        FROM pg_constraint c JOIN tenant_tables t ON t.oid = conrelid
        -- PostgreSQL 14 does not have that column.
        WHERE confdeltype = 'n' AND to_jsonb(tenant::int) <@ coalesce(nullif(to_jsonb(c) -> 'confdelsetcols', 'null'),
            to_jsonb(conkey))

        UNION ALL
        -- A permissive policy would show other tenants' rows, and a restrictive one would hide rows from delete_tenant.
        SELECT 7, format('the policy %I of table %s applies to tasks, whose access Chard sets; remove it, or limit it '
            'to other roles with TO', polname, name)
        FROM pg_policy JOIN tenant_tables t ON t.oid = polrelid
        WHERE polname <> 'chard_tenant' AND polroles && ARRAY[0::oid, 'chard_tenant'::regrole::oid]

        UNION ALL
        SELECT 0, format('table %s uses INHERITS, which a move cannot copy exactly; use PARTITION BY', name)
        FROM pg_inherits JOIN tenant_tables t ON t.oid = inhrelid
        ORDER BY 1, 2 LIMIT 1
        """#
}
