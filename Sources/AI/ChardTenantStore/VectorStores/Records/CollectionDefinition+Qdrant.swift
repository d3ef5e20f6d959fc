import ChardAIClients

extension CollectionDefinition {
    /// Settings whose defaults depend on the server or the cluster. A new copy gets them, but they are not compared.
    private static let deploymentSettings: Set<String> = [
        "shard_number", "sharding_method", "replication_factor", "write_consistency_factor", "on_disk_payload",
        "payload", "wal_config", "optimizers_config", "strict_mode_config",
    ]
    /// The settings of an unnamed vector that do not tie a collection to Qdrant.
    private static let portableVectorSettings: Set<String> = ["size", "distance", "on_disk", "memory"]
    /// Qdrant's defaults for the settings of its vector index.
    private static let qdrantIndexDefaults = ["m": 16, "ef_construct": 100]

    /// Reads Qdrant's description of a collection. `original` holds the `request` that creates the collection, its
    /// `indexes` and its `aliases`.
    init(qdrant description: RawJSON, aliases: [String]) {
        let request = Self.creationRequest(from: description["config"])
        let indexes = description["payload_schema"].members.map { index in
            let params = index.value["params"].pruned()
            return RawJSON.Member(index.name.text, params == .null ? index.value["data_type"] : params)
        }

        // A collection has either one unnamed vector, or several named ones.
        let vectors = request["vectors"]
        let isUnnamed = vectors["size"].int != nil
        let spaces = isUnnamed ? [vectors] : vectors.members.map(\.value)
        let distance = spaces.first?["distance"].string ?? "Dot"

        self.init(metric: QdrantVectorStore.metric(distance))
        original = [
            "request": request,
            "indexes": .object(indexes),
            "aliases": .object(aliases.sorted().map { RawJSON.Member($0, .bool(true)) }),
        ]
        dimension = vectors["size"].int
        for space in spaces where space["distance"] == "Cosine" {
            tolerance = max(tolerance, space["datatype"] == "float16" ? Self.float16Tolerance : Self.float32Tolerance)
        }

        exact = ["metadata": .object(request["metadata"].members)]
        required = .object(request.members.filter { !Self.deploymentSettings.contains($0.name.text) })
        required["metadata"] = .null
        required["indexes"] = original["indexes"]
        required["aliases"] = original["aliases"]

        obstacle = Self.uncopyableSetting(in: request)
        specialty = Self.qdrantOnlySettings(in: request, distance: distance, indexes: indexes, aliases: aliases).min()
    }

    /// Rearranges a collection's configuration into the request that creates such a collection.
    private static func creationRequest(from configuration: RawJSON) -> RawJSON {
        var request = configuration["params"].pruned()
        for member in configuration.members where member.name != "params" {
            let name = member.name == "optimizer_config" ? "optimizers_config" : member.name.text
            request[name] = name == "metadata" ? member.value : member.value.pruned()
        }
        return request
    }

    /// Returns a setting that a copy cannot get. Custom shards need their keys, and no request creates the fan-out
    /// settings.
    private static func uncopyableSetting(in request: RawJSON) -> String? {
        if request["sharding_method"] == "custom" { return "sharding_method" }
        return ["read_fan_out_factor", "read_fan_out_delay_ms"].first { request[$0] != .null }
    }

    /// Returns the paths of the settings that no other engine can store.
    private static func qdrantOnlySettings(
        in request: RawJSON,
        distance: String,
        indexes: [RawJSON.Member],
        aliases: [String]
    ) -> [String] {
        var settings: [String] = []

        let vectors = request["vectors"]
        if vectors["size"].int == nil {
            settings.append("named vectors")
        } else {
            settings += vectors.members.map(\.name.text).filter { !portableVectorSettings.contains($0) }
        }
        if !["Cosine", "Euclid", "Dot"].contains(distance) {
            settings.append("distance")
        }

        settings += ["sparse_vectors", "quantization_config", "metadata"].filter { !request[$0].members.isEmpty }
        for (name, defaultValue) in qdrantIndexDefaults {
            if let value = request["hnsw_config"][name].int, value != defaultValue {
                settings.append("hnsw_config.\(name)")
            }
        }

        // Workers create indexes on metadata keys when they need them.
        for field in indexes.map(\.name.text) where !field.hasPrefix("metadata.") {
            settings.append("indexes.\(field)")
        }
        settings += aliases.map { "aliases.\($0)" }
        return settings
    }
}
