import ChardRedis

/// The Redis scripts of slots, holding queues and locks. All keys of flow control are in one cluster slot.
enum FlowScripts {
    static let all = [
        takeSlot,
        renewSlot,
        assignHoldingQueue,
        recordParkedMessage,
        closeLine,
        listFreeHoldingQueues,
        takeLock,
        RedisScript.releaseLock,
    ]

    static let takeSlot = LuaLibrary.client.script(PackageResources.slot_take_lua)
    static let renewSlot = LuaLibrary.client.script(PackageResources.slot_renew_lua)

    static let assignHoldingQueue = LuaLibrary.client.script(PackageResources.holding_queue_assign_lua)
    static let recordParkedMessage = LuaLibrary.client.script(PackageResources.holding_queue_record_message_lua)
    static let closeLine = LuaLibrary.client.script(PackageResources.holding_queue_close_line_lua)
    static let listFreeHoldingQueues = LuaLibrary.client.script(PackageResources.holding_queue_list_free_lua)

    static let takeLock = LuaLibrary.client.script(PackageResources.lock_take_lua)
}
