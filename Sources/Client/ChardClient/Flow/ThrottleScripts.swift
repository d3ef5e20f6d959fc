import ChardRedis

/// The Redis scripts of throttles. `throttle_charge.lua` describes how a budget is stored.
enum ThrottleScripts {
    static let all = [
        charge,
        pause,
        resume,
        state,
        recordPause,
        listPauses,
    ]

    static let charge = LuaLibrary.client.script(PackageResources.throttle_charge_lua)
    static let pause = LuaLibrary.client.script(PackageResources.throttle_pause_lua)
    static let resume = LuaLibrary.client.script(PackageResources.throttle_resume_lua)
    static let state = LuaLibrary.client.script(PackageResources.throttle_state_lua)
    static let recordPause = LuaLibrary.client.script(PackageResources.throttle_record_pause_lua)
    static let listPauses = LuaLibrary.client.script(PackageResources.throttle_list_pauses_lua)
}
