import ChardRedis

/// The Redis scripts of slots, turns, holding queues and locks. All keys of flow control are in one cluster slot.
enum FlowScripts {
    static let all = [
        takeSlot,
        renewSlot,
        takeTurns,
        markBusyServers,
        listBusyServers,
        assignHoldingQueue,
        recordParkedMessage,
        closeLine,
        listFreeHoldingQueues,
        takeLock,
        RedisScript.releaseLock,
    ]

    static let takeSlot = LuaLibrary.client.script(PackageResources.slot_take_lua)
    static let renewSlot = LuaLibrary.client.script(PackageResources.slot_renew_lua)

    static let takeTurns = LuaLibrary.client.script(PackageResources.turn_take_lua)
    static let markBusyServers = LuaLibrary.client.script(PackageResources.turn_mark_busy_lua)
    static let listBusyServers = LuaLibrary.client.script(PackageResources.turn_list_busy_lua)

    static let assignHoldingQueue = LuaLibrary.client.script(PackageResources.holding_queue_assign_lua)
    static let recordParkedMessage = LuaLibrary.client.script(PackageResources.holding_queue_record_message_lua)
    static let closeLine = LuaLibrary.client.script(PackageResources.holding_queue_close_line_lua)
    static let listFreeHoldingQueues = LuaLibrary.client.script(PackageResources.holding_queue_list_free_lua)

    static let takeLock = LuaLibrary.client.script(PackageResources.lock_take_lua)
}
