import ChardRedis

extension LuaLibrary {
    /// The files that the broker's scripts include. `RedisScripts` adds `settings`.
    static let broker = LuaLibrary.standard.adding([
        "acknowledging": PackageResources.acknowledging_lua,
        "broker": PackageResources.broker_lua,
        "counts": PackageResources.counts_lua,
        "deadlines": PackageResources.deadlines_lua,
        "delays": PackageResources.delays_lua,
        "dropping": PackageResources.dropping_lua,
        "existence": PackageResources.existence_lua,
        "fetching": PackageResources.fetching_lua,
        "full_server": PackageResources.full_server_lua,
        "index_score": PackageResources.index_score_lua,
        "leasing": PackageResources.leasing_lua,
        "lists": PackageResources.lists_lua,
        "ordering": PackageResources.ordering_lua,
        "properties": PackageResources.properties_lua,
        "recording": PackageResources.recording_lua,
        "records": PackageResources.records_lua,
        "redelivery": PackageResources.redelivery_lua,
        "releasing": PackageResources.releasing_lua,
        "requeuing": PackageResources.requeuing_lua,
        "screening": PackageResources.screening_lua,
        "server_time": PackageResources.server_time_lua,
        "taking": PackageResources.taking_lua,
        "taking_due": PackageResources.taking_due_lua,
        "waking": PackageResources.waking_lua,
    ])
}
