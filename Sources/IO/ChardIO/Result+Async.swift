extension Result {
    /// Like `init(catching:)`, for an asynchronous body.
    package static func of(_ body: () async throws(Failure) -> Success) async -> Self {
        do {
            return .success(try await body())
        } catch {
            return .failure(error)
        }
    }
}
