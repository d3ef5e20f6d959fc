import ChardRedis

extension LuaLibrary {
    /// The files that the scripts of results, leases, steps and flow control include.
    static let client = LuaLibrary.standard.adding([
        "checkpoint_fence": PackageResources.checkpoint_fence_lua,
        "claim": PackageResources.claim_lua,
        "claim_swapping": PackageResources.claim_swapping_lua,
        "failed_index": PackageResources.failed_index_lua,
        "expiry": PackageResources.expiry_lua,
        "holding_queue_keys": PackageResources.holding_queue_keys_lua,
        "original_keys": PackageResources.original_keys_lua,
        "result_states": PackageResources.result_states_lua,
        "result_store": PackageResources.result_store_lua,
        "step": PackageResources.step_lua,
        "step_creation": PackageResources.step_creation_lua,
    ])
}
