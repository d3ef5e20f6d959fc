import ChardRedis

/// The scripts by which documents are read and changed. Each decides, changes and announces in one step.
///
/// Those that change a document answer `{status, version}`, the status as in ``StateReply``.
enum StateScripts {
    static let all = [create, put, update, delete, expire, load, ages, commitWrite, commitDelete, commitExpire, retire]

    static let create = LuaLibrary.state.script(PackageResources.document_create_lua)
    static let put = LuaLibrary.state.script(PackageResources.document_put_lua)
    static let update = LuaLibrary.state.script(PackageResources.document_update_lua)
    static let delete = LuaLibrary.state.script(PackageResources.document_delete_lua)
    static let expire = LuaLibrary.state.script(PackageResources.document_expire_lua)
}
