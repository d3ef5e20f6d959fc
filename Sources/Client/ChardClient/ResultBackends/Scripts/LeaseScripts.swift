import ChardRedis

/// What happens to a lease, each in one atomic step of Redis.
///
/// A lease is a hash: `state`, `fence`, `starts`, `expiry` (milliseconds of Redis' own clock, so that no worker's clock
/// matters), `token`, `worker`, and the message (`properties`, `body`) as long as no broker has it. Its key and the
/// result's are in one slot of a Redis Cluster. The states:
///
/// * `held`: a worker runs the task. When `expiry` has passed, anybody may take the lease away.
/// * `moving`: somebody publishes the message again, until `expiry`; then another may.
/// * `queued`: the broker has the message again, with the fence in its header `x-chard-lease`.
/// * `ended`: the attempt is over, with or without `success`. Kept for a while against late copies.
///
/// These fields tell the messages apart that share a task ID:
///
/// * `receipt:DIGEST`: when the lease took over a message whose acknowledgement is not confirmed yet. See ``Receipt``.
/// * `queued:FENCE`: this copy was still in the broker when another message took the lease.
/// * `reused`: 1 if a SUCCESS was stored before the holder's message began. Format 3 does not have it.
/// * `success`: 1 once the holder has stored its own SUCCESS.
///
/// `TIME` in a script that writes needs Redis 5.
package enum LeaseScripts {
    static let all = [take, confirm, renew, restore, store, claim, queued, end, due]

    package static let take = LuaLibrary.client.script(PackageResources.lease_take_lua)
    package static let confirm = LuaLibrary.client.script(PackageResources.lease_confirm_lua)
    package static let renew = LuaLibrary.client.script(PackageResources.lease_renew_lua)
    package static let restore = LuaLibrary.client.script(PackageResources.lease_restore_lua)
    package static let store = LuaLibrary.client.script(PackageResources.lease_store_result_lua)
    package static let claim = LuaLibrary.client.script(PackageResources.lease_claim_lua)
    package static let queued = LuaLibrary.client.script(PackageResources.lease_mark_queued_lua)
    package static let end = LuaLibrary.client.script(PackageResources.lease_end_lua)
    package static let due = LuaLibrary.client.script(PackageResources.lease_list_due_lua)
}
