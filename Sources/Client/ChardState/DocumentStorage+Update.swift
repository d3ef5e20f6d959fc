extension DocumentStorage {
    /// Reads, changes and writes, and starts again after a conflict, so that no writer's change is lost.
    ///
    /// - Parameters:
    ///   - name: The document's name.
    ///   - initial: What `change` gets if the document is missing, with version 0. Nil: a missing document is an error.
    ///   - ttl: The lifetime after the write.
    ///   - change: May be called several times.
    /// - Throws: `StateError`, or the error of `change`.
    @discardableResult
    package nonisolated(nonsending) func update(
        _ name: String,
        initial: [UInt8]? = nil,
        ttl: Lifetime = .standard,
        _ change: (StateDocument) throws -> [UInt8]
    ) async throws -> StateDocument {
        for attempt in 1...Conflicts.maxAttempts {
            let stored = try await read(name)
            guard let current = stored ?? initial.map({ StateDocument(name: name, version: 0, data: $0) }) else {
                throw StateError.missing(key: try key(name))
            }
            let data = try change(current)
            do throws(StateError) {
                guard let stored else { return try await create(name, data, ttl: ttl) }
                return try await replace(stored, with: data, ttl: ttl)
            } catch {
                switch error {
                case .conflict, .exists, .missing: await Conflicts.pause(after: attempt)
                default: throw error
                }
            }
        }
        throw StateError.contended(key: try key(name), attempts: Conflicts.maxAttempts)
    }
}

/// How an update reacts to writes of others.
package enum Conflicts {
    package static let maxAttempts = 100

    /// A random, growing pause, so that writers do not keep overtaking each other.
    package static func pause(after attempt: Int) async {
        let longest = 250 << min(attempt, 7)
        try? await Task.sleep(for: .microseconds(Int.random(in: 0...longest)))
    }
}
