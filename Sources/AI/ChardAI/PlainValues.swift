public import CeleryWorker
public import Foundation

// Only literals become `CeleryValue`s by themselves. These overloads apply when a dictionary contains a variable.

extension Tenant {
    /// Returns a page of rows that contain these members, which can be any `Encodable` values.
    @_disfavoredOverload
    public func rows<Value: Decodable>(
        of type: Value.Type,
        containing members: [some StringProtocol: Any],
        agent: UUID? = nil,
        since: Date? = nil,
        until: Date? = nil,
        after: Int? = nil,
        limit: Int = 100
    ) async throws -> [Row<Value>] {
        try await rows(
            of: type,
            containing: CeleryMap(converting: members),
            agent: agent,
            since: since,
            until: until,
            after: after,
            limit: limit
        )
    }
}

extension Tenant.Document {
    /// Creates a document with Swift values as its metadata.
    @_disfavoredOverload
    public init(
        id: String,
        text: String,
        metadata: [some StringProtocol: any CeleryValueConvertible],
        vector: [Float]? = nil
    ) {
        self.init(id: id, text: text, metadata: CeleryMap(sorting: metadata.mapValues(\.celeryValue)), vector: vector)
    }
}

extension Tenant.Collection {
    /// Searches by a text, with Swift values in the conditions.
    @_disfavoredOverload
    public func search(
        _ text: String,
        limit: Int = 10,
        where conditions: [some StringProtocol: Any],
        model: String? = nil
    ) async throws -> [Tenant.Match] {
        try await search(text, limit: limit, where: CeleryMap(converting: conditions), model: model)
    }

    /// Searches by a vector, with Swift values in the conditions.
    @_disfavoredOverload
    public func search(
        vector: [Float],
        limit: Int = 10,
        where conditions: [some StringProtocol: Any]
    ) async throws -> [Tenant.Match] {
        try await search(vector: vector, limit: limit, where: CeleryMap(converting: conditions))
    }

    /// Deletes documents, with Swift values in the conditions.
    @_disfavoredOverload
    public func delete(where conditions: [some StringProtocol: Any]) async throws {
        try await delete(where: CeleryMap(converting: conditions))
    }
}

extension Inference {
    /// Generates a model's response to a prompt, with Swift values as its options.
    @_disfavoredOverload
    public func generate(
        _ prompt: String,
        model: String,
        system: String? = nil,
        options: [some StringProtocol: Any],
        format: CeleryValue? = nil
    ) async throws -> Completion {
        try await generate(
            prompt,
            model: model,
            system: system,
            options: CeleryMap(converting: options),
            format: format
        )
    }

    /// Generates the next message of a conversation, with Swift values as its options.
    @_disfavoredOverload
    public func chat(
        _ messages: [Message],
        model: String,
        options: [some StringProtocol: Any],
        format: CeleryValue? = nil
    ) async throws -> Completion {
        try await chat(messages, model: model, options: CeleryMap(converting: options), format: format)
    }
}
