extension Migration {
    /// Lets the migrating user switch to the role `chard_tenant`. Since PostgreSQL 16, the creator of a role may grant
    /// it but cannot switch to it by default.
    static let role = Migration(
        version: 5,
        name: "role",
        sql: #"""
            DO $$
            BEGIN
                IF current_setting('server_version_num')::int >= 160000 THEN
                    IF NOT pg_has_role(current_user, 'chard_tenant', 'SET') THEN
                        EXECUTE format('GRANT chard_tenant TO %I WITH SET TRUE', current_user);
                    END IF;
                END IF;
            END $$;
            """#
    )
}
