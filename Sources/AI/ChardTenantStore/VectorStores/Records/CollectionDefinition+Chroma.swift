import ChardAIClients

extension CollectionDefinition {
    /// Reads Chroma's description of a collection.
    init(chroma found: RawJSON) {
        let configuration = found["configuration_json"].pruned()
        let index = configuration["hnsw"] == .null ? configuration["spann"] : configuration["hnsw"]
        self.init(original: found, metric: ChromaVectorStore.metric(index["space"].string ?? "l2"))
        var metadata = found["metadata"]
        dimension = found["dimension"].int ?? metadata[ChromaVectorStore.dimensionKey].int
        isFromWorker = metadata["chard.metric"] != .null
        // These two only repeat the metric and the dimension.
        for key in ["chard.metric", ChromaVectorStore.dimensionKey] { metadata[key] = .null }
        let schema = Self.chosen(in: found["schema"].pruned(of: ["num_threads"]))
        exact = ["metadata": metadata]
        required = ["configuration": configuration, "schema": schema]
        tolerance = metric == .cosine ? 1e-5 : 0

        let defaults = ["ef_construction": 100, "ef_search": 100, "max_neighbors": 16]
        let changed = defaults.filter { name, value in (configuration["hnsw"][name].int ?? value) != value }
        let specialties: [[String]] = [
            metadata.members.map(\.name.text).filter { $0 != "hnsw:space" }.map { "metadata.\($0)" },
            configuration["embedding_function"]["name"] == .null ? [] : ["embedding_function"],
            changed.keys.map { "hnsw.\($0)" },
            schema["keys"].members.map(\.name.text).filter { !$0.hasPrefix("#") }.map { "schema.keys.\($0)" },
        ]
        specialty = specialties.joined().min()
    }

    /// Chroma adds the default indexes to the schema for every metadata key that it sees. This removes them.
    private static func chosen(in schema: RawJSON) -> RawJSON {
        guard schema != .null else { return .null }
        var chosen = schema
        chosen["keys"] = .object(
            schema["keys"].members.compactMap { key in
                let types = key.value.members.filter {
                    $0.value.difference(in: schema["defaults"][$0.name.text]) != nil
                }
                return types.isEmpty ? nil : RawJSON.Member(key.name.text, .object(types))
            }
        )
        return chosen
    }
}
