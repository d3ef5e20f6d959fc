/// The fields of a reply to `INFO` that matter for a broker. A property is nil if the server does not report its field.
struct RedisBrokerInfo {
    private let fields: [String: String]

    /// - Parameter fields: The values of the reply, by their names.
    init(fields: [String: String]) { self.fields = fields }

    /// The version of Redis, or the one that Valkey is compatible with.
    var redisVersion: String? { fields["redis_version"] }

    var majorVersion: Int? {
        guard let redisVersion else { return nil }
        return Int(redisVersion.prefix { $0 != "." })
    }

    /// The product with its version, such as `Valkey 8.0.1`.
    var productName: String {
        if let version = fields["valkey_version"] { return "Valkey \(version)" }
        if let redisVersion { return "Redis \(redisVersion)" }
        return "Redis"
    }

    var isReplica: Bool { fields["role"] == "slave" || fields["role"] == "replica" }
    /// The host and port of a replica's primary.
    var primaryAddress: String {
        [fields["master_host"], fields["master_port"]].compactMap { $0 }.joined(separator: ":")
    }
    var isClusterNode: Bool { fields["cluster_enabled"] == "1" }

    /// The setting `maxmemory`, which is 0 for no limit.
    var maxMemoryBytes: Int? { fields["maxmemory"].flatMap(Int.init) }
    var usedMemoryBytes: Int? { fields["used_memory"].flatMap(Int.init) }
    var evictionPolicy: String? { fields["maxmemory_policy"] }

    var hasFailedToSave: Bool { fields["rdb_last_bgsave_status"] == "err" || fields["aof_last_write_status"] == "err" }

    /// Whether the server writes an append-only file.
    enum AppendOnlyFile {
        case enabled
        case disabled
        case unknown
    }

    var appendOnlyFile: AppendOnlyFile {
        guard let flag = fields["aof_enabled"] else { return .unknown }
        return flag == "1" ? .enabled : .disabled
    }
}
