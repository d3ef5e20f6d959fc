import ChardRedis

extension LuaLibrary {
    /// The files that the scripts of tokens and partitions include.
    static let stores = LuaLibrary.standard.adding([
        "partition_keys": PackageResources.partition_keys_lua,
        "partition_view": PackageResources.partition_view_lua,
        "token_rule": PackageResources.token_rule_lua,
    ])
}
