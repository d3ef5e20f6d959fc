import ChardRedis

/// The scripts by which a node's counts get into the hash of a metric and out of it.
enum MetricScripts {
    static let all = [merge, retire, delete]

    /// The fields of nodes that have ended.
    static let retired = "retired"
    static let addedSuffix = ":p"
    static let takenSuffix = ":n"

    static let merge = LuaLibrary.state.script(PackageResources.metric_merge_lua)
    static let delete = LuaLibrary.state.script(PackageResources.metric_delete_lua)
    static let retire = LuaLibrary.state.script(PackageResources.metric_retire_lua)
}
