/// Reads a value that a message can do without. Returns nil if it can never be read, and throws all other errors.
func unlessFinal<Value>(_ read: () async throws -> Value?) async throws -> Value? {
    do {
        return try await read()
    } catch {
        guard ErrorKind(error) == .final else { throw error }
        return nil
    }
}
