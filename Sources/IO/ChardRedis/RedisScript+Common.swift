/// The scripts that several modules run.
extension RedisScript {
    /// Deletes a lock if it belongs to the caller.
    package static let releaseLock = LuaLibrary.standard.script(PackageResources.lock_release_lua)

    /// Asks whether the user may run a command, without running it.
    package static let permits = LuaLibrary.standard.script(PackageResources.permits_lua)
}
