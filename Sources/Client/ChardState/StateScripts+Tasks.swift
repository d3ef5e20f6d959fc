import ChardRedis

/// The scripts by which tasks read and write documents. They keep the write log that `state_log.lua` describes.
extension StateScripts {
    /// How many entries `state_commit.lua` keeps in a write log.
    static let loggedWrites = 1_000

    static let load = LuaLibrary.state.script(PackageResources.document_load_lua)
    static let ages = LuaLibrary.state.script(PackageResources.document_find_writes_lua)
    static let commitWrite = LuaLibrary.state.script(PackageResources.state_commit_write_lua)
    static let commitDelete = LuaLibrary.state.script(PackageResources.state_commit_delete_lua)
    static let commitExpire = LuaLibrary.state.script(PackageResources.state_commit_expire_lua)
    static let retire = LuaLibrary.state.script(PackageResources.document_retire_writes_lua)
}
