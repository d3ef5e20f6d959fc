import ChardRedis

/// The Redis scripts of `once`. `step.lua` describes the keys and the fields of a step.
package enum OnceScripts {
    static let all = [begin, renew, doubt, finish, leave, track, tracked, resolve]

    package static let begin = LuaLibrary.client.script(PackageResources.step_begin_lua)
    package static let renew = LuaLibrary.client.script(PackageResources.step_renew_lua)
    package static let doubt = LuaLibrary.client.script(PackageResources.step_doubt_lua)
    package static let finish = LuaLibrary.client.script(PackageResources.step_finish_lua)
    package static let leave = LuaLibrary.client.script(PackageResources.step_leave_lua)
    package static let resolve = LuaLibrary.client.script(PackageResources.step_resolve_lua)
    package static let track = LuaLibrary.client.script(PackageResources.step_track_lua)
    package static let tracked = LuaLibrary.client.script(PackageResources.step_list_unfinished_lua)
}
