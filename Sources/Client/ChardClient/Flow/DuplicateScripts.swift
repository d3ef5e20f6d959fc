import ChardRedis

/// The Redis scripts of unique tasks and debouncing. Times are milliseconds on Redis's clock.
enum DuplicateScripts {
    static let all = [
        readClaim,
        swapClaim,
        endClaim,
        listClaims,
        burst,
        leaveBurst,
        addFollower,
        removeFollowers,
        setEndMark,
        watchOriginal,
        dueOriginals,
        unwatchOriginal,
    ]

    static let readClaim = LuaLibrary.client.script(PackageResources.claim_read_lua)
    static let swapClaim = LuaLibrary.client.script(PackageResources.claim_swap_lua)
    static let endClaim = LuaLibrary.client.script(PackageResources.claim_end_lua)
    static let listClaims = LuaLibrary.client.script(PackageResources.claim_list_lua)

    static let burst = LuaLibrary.client.script(PackageResources.burst_join_lua)
    static let leaveBurst = LuaLibrary.client.script(PackageResources.burst_leave_lua)

    static let addFollower = LuaLibrary.client.script(PackageResources.follower_add_lua)
    static let removeFollowers = LuaLibrary.client.script(PackageResources.follower_remove_lua)
    static let setEndMark = LuaLibrary.client.script(PackageResources.end_mark_set_lua)

    static let watchOriginal = LuaLibrary.client.script(PackageResources.original_watch_lua)
    static let dueOriginals = LuaLibrary.client.script(PackageResources.original_take_due_lua)
    static let unwatchOriginal = LuaLibrary.client.script(PackageResources.original_unwatch_lua)
}
