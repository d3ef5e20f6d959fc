import ChardAIClients

extension CollectionDefinition {
    /// Settings whose defaults depend on the server or the cluster. A new copy gets them, but they are not compared.
    private static let deployment: Set<String> = [
        "shard_number", "sharding_method", "replication_factor", "write_consistency_factor", "on_disk_payload",
        "payload", "wal_config", "optimizers_config", "strict_mode_config",
    ]

    /// Reads Qdrant's description of a collection. `original` holds the `request` that creates the collection, its
    /// `indexes` and its `aliases`.
    init(qdrant found: RawJSON, aliases: [String]) {
        var request = found["config"]["params"].pruned()
        for member in found["config"].members where member.name != "params" {
            let name = member.name == "optimizer_config" ? "optimizers_config" : member.name.text
            request[name] = name == "metadata" ? member.value : member.value.pruned()
        }
        let indexes = found["payload_schema"].members.map { index in
            let params = index.value["params"].pruned()
            return RawJSON.Member(index.name.text, params == .null ? index.value["data_type"] : params)
        }
        let vectors = request["vectors"]
        let isUnnamed = vectors["size"].int != nil
        let spaces = isUnnamed ? [vectors] : vectors.members.map(\.value)
        let distance = spaces.first?["distance"].string ?? "Dot"
        self.init(metric: QdrantVectorStore.metric(distance))
        original = [
            "request": request, "indexes": .object(indexes),
            "aliases": .object(aliases.sorted().map { RawJSON.Member($0, .bool(true)) }),
        ]
        dimension = vectors["size"].int
        for space in spaces where space["distance"] == "Cosine" {
            tolerance = max(tolerance, space["datatype"] == "float16" ? 2e-3 : 1e-5)
        }
        exact = ["metadata": .object(request["metadata"].members)]
        required = .object(request.members.filter { !Self.deployment.contains($0.name.text) })
        required["metadata"] = .null
        required["indexes"] = original["indexes"]
        required["aliases"] = original["aliases"]
        // No request creates these two settings, and custom shards need their keys.
        obstacle = ["read_fan_out_factor", "read_fan_out_delay_ms"].first { request[$0] != .null }
        if request["sharding_method"] == "custom" { obstacle = "sharding_method" }

        let usual: Set = ["size", "distance", "on_disk", "memory"]
        let defaults = ["m": 16, "ef_construct": 100]
        let changed = defaults.filter { name, value in (request["hnsw_config"][name].int ?? value) != value }
        let specialties: [[String]] = [
            isUnnamed ? vectors.members.map(\.name.text).filter { !usual.contains($0) } : ["named vectors"],
            ["Cosine", "Euclid", "Dot"].contains(distance) ? [] : ["distance"],
            ["sparse_vectors", "quantization_config", "metadata"].filter { !request[$0].members.isEmpty },
            changed.keys.map { "hnsw_config.\($0)" },
            // Workers create indexes on metadata keys when they need them.
            indexes.map(\.name.text).filter { !$0.hasPrefix("metadata.") }.map { "indexes.\($0)" },
            aliases.map { "aliases.\($0)" },
        ]
        specialty = specialties.joined().min()
    }
}
