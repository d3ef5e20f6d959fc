import ChardRedis

/// A task's last checkpoint, a hash: `fence`, `data`, `format` (of the compression, or empty), `size` (bytes without it)
/// and `after` (see ``CheckpointWriter/after``).
///
/// Whoever was started before the last one that has read or written it is refused. A run with a lease is refused when the
/// lease is not its own any more.
package enum CheckpointScripts {
    static let all = [write, read]

    package static let write = LuaLibrary.client.script(PackageResources.checkpoint_write_lua)
    package static let read = LuaLibrary.client.script(PackageResources.checkpoint_read_lua)
}
