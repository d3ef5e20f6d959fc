import ChardAIClients

extension CollectionDefinition {
    /// Chroma's defaults for the settings of its vector index.
    private static let chromaIndexDefaults = ["ef_construction": 100, "ef_search": 100, "max_neighbors": 16]

    /// Reads Chroma's description of a collection.
    init(chroma description: RawJSON) {
        let configuration = description["configuration_json"].pruned()
        let index = configuration["hnsw"] == .null ? configuration["spann"] : configuration["hnsw"]
        self.init(original: description, metric: ChromaVectorStore.metric(index["space"].string ?? "l2"))

        var metadata = description["metadata"]
        dimension = description["dimension"].int ?? metadata[ChromaVectorStore.dimensionKey].int
        isFromWorker = metadata["chard.metric"] != .null
        // These two keys only repeat the metric and the dimension.
        metadata["chard.metric"] = .null
        metadata[ChromaVectorStore.dimensionKey] = .null

        let schema = Self.removingDefaultIndexes(from: description["schema"].pruned(of: ["num_threads"]))
        exact = ["metadata": metadata]
        required = ["configuration": configuration, "schema": schema]
        tolerance = metric == .cosine ? Self.float32Tolerance : 0
        specialty = Self.chromaOnlySettings(metadata: metadata, configuration: configuration, schema: schema).min()
    }

    /// Returns the paths of the settings that no other engine can store.
    private static func chromaOnlySettings(metadata: RawJSON, configuration: RawJSON, schema: RawJSON) -> [String] {
        var settings: [String] = []
        for key in metadata.members.map(\.name.text) where key != "hnsw:space" {
            settings.append("metadata.\(key)")
        }
        if configuration["embedding_function"]["name"] != .null {
            settings.append("embedding_function")
        }
        for (name, defaultValue) in chromaIndexDefaults {
            if let value = configuration["hnsw"][name].int, value != defaultValue {
                settings.append("hnsw.\(name)")
            }
        }
        for key in schema["keys"].members.map(\.name.text) where !key.hasPrefix("#") {
            settings.append("schema.keys.\(key)")
        }
        return settings
    }

    /// Removes the default indexes, which Chroma adds to the schema for every metadata key that it sees.
    private static func removingDefaultIndexes(from schema: RawJSON) -> RawJSON {
        guard schema != .null else { return .null }

        var customKeys: [RawJSON.Member] = []
        for key in schema["keys"].members {
            let customTypes = key.value.members.filter { type in
                type.value.difference(in: schema["defaults"][type.name.text]) != nil
            }
            if !customTypes.isEmpty {
                customKeys.append(RawJSON.Member(key.name.text, .object(customTypes)))
            }
        }

        var result = schema
        result["keys"] = .object(customKeys)
        return result
    }
}
