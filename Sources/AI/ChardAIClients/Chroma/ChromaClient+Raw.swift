import ChardHTTP
import ChardIO

/// Requests whose bodies are passed on as they are, so that fields unknown to this client survive.
extension ChromaClient {
    /// Returns a collection's definition, or nil if there is no collection of that name.
    package func rawCollection(_ name: String) async throws -> RawJSON? {
        do {
            return try await raw("GET", "/\(URLParts.encode(name))", nil, "looking for collection \(name)")
        } catch let error as ServiceError where error.code == .notFound {
            return nil
        }
    }

    /// Creates a collection from its definition, and returns the definition that the server stored.
    package func createRaw(_ collection: RawJSON) async throws -> RawJSON {
        try await raw("POST", "", collection, "creating collection \(collection["name"].string ?? "")")
    }

    /// Replaces the metadata of the collection with this ID.
    package func setMetadata(_ metadata: RawJSON, of id: String) async throws {
        _ = try await raw("PUT", "/\(URLParts.encode(id))", ["new_metadata": metadata], "setting collection metadata")
    }

    /// Sends a request about the records of the collection with this ID. `action` is `get`, `add` or `delete`.
    package func rawRecords(_ action: String, _ body: RawJSON, in id: String) async throws -> RawJSON {
        try await raw("POST", "/\(URLParts.encode(id))/\(action)", body, "calling \(action) on records")
    }
}
