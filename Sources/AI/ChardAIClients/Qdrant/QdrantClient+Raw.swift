/// Requests whose bodies are passed on as they are, so that fields unknown to this client survive.
extension QdrantClient {
    /// Returns the `result` of a request to the collection's path, followed by `rest`.
    package func raw(
        _ method: String,
        _ collection: String,
        _ rest: String = "",
        body: RawJSON? = nil,
        attempt: String
    ) async throws -> RawJSON {
        let body = body.map { JSONOutput($0) } ?? JSONOutput()
        return try await result(method, path(collection, rest), body: body, attempt) { try $0.raw() }
    }

    /// Returns the name of the collection that each alias stands for.
    package func aliases() async throws -> [ExactString: ExactString] {
        var aliases: [ExactString: ExactString] = [:]
        let response = try await result("GET", "/aliases", "listing aliases") { try $0.raw() }
        for entry in response["aliases"].elements {
            guard let alias = entry["alias_name"].string, let name = entry["collection_name"].string else { continue }
            aliases[ExactString(alias)] = ExactString(name)
        }
        return aliases
    }

    package func createAlias(_ alias: String, of collection: String) async throws {
        let action: RawJSON = ["create_alias": ["collection_name": RawJSON(collection), "alias_name": RawJSON(alias)]]
        let body = JSONOutput(["actions": .array([action])])
        try await result("POST", "/collections/aliases", body: body, "creating alias \(alias)") { try $0.skip() }
    }
}
