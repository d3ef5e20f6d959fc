import ChardState

/// A session or an agent's state, as a task uses it.
///
/// ```swift
/// let visits = try await context.session.update(default: 0) { $0 += 1 }.value
/// ```
///
/// Each write is applied once per message. If the message is redelivered, the task's first update is skipped if its
/// first update was applied before, and so on. Writes are counted separately for each method, after each checkpoint and
/// inside each `once` step. A task that chooses between writes must give each one a `step` name, which is then counted
/// instead of the method. Otherwise a redelivery that chooses another method throws `invalidName`. A retry is a new
/// message, and writes again.
///
/// Writes go to Redis before they return, and wait while Redis is unavailable. Reads come from the worker's cache if
/// the task came through the session's partition. All methods throw ``SharedStateError``.
public struct TaskSession: Sendable {
    /// Nil if the task has no session ID.
    public let id: String?
    let kind: StateKind
    let context: TaskContext
    /// The operation and the `once` step that a write from Python is counted under. Python's `update` is made of other
    /// calls, and its `once` steps are not in `enclosingSteps`.
    var origin: (operation: WriteNumbers.Operation?, within: String)?

    /// Reads the value and its version.
    ///
    /// - Parameters:
    ///   - type: The type of the value.
    ///   - fresh: Reads from Redis even if the session is cached. The cache learns of a client's write a moment later.
    /// - Returns: Nil if there is no such session.
    public func read<Value: Decodable>(
        as type: Value.Type = Value.self,
        fresh: Bool = false
    ) async throws -> Versioned<Value>? {
        try await using { access in
            var document = fresh ? nil : access.cached()
            if document == nil { document = try await access.load().document }
            return try document.map { try Versioned(decoding: $0, in: access.storage) }
        }
    }

    /// Changes the value without losing the changes of concurrent writers.
    ///
    /// - Parameters:
    ///   - initial: The value to change if none is stored.
    ///   - ttl: How long the value is kept from now.
    ///   - step: Names this write among the task's others.
    ///   - change: Called again after a conflict, so it must have no side effects. If it throws, nothing is written.
    /// - Returns: The new value. If an earlier delivery has applied this write, the current value.
    /// - Throws: `missing` if an earlier delivery has applied this write and the session no longer exists.
    @discardableResult
    public func update<Value: Codable>(
        default initial: Value,
        ttl: Expiry = .default,
        step: String = "",
        _ change: (inout Value) throws -> Void
    ) async throws -> Versioned<Value> {
        // A skipped write counts as made even if its value cannot be returned, so that error is thrown afterwards.
        let result: Result<Versioned<Value>, any Error> = try await writing(.update, step: step) { access, identity in
            try await applyUpdate(default: initial, ttl: ttl, in: access, as: identity, change)
        }
        return try result.get()
    }

    /// Reads, changes and writes the value, and starts again after a conflict.
    ///
    /// - Returns: A failure if an earlier delivery has applied the write, and the current value cannot be returned.
    private func applyUpdate<Value: Codable>(
        default initial: Value,
        ttl: Expiry,
        in access: SessionAccess,
        as identity: TaskWrite.Identity,
        _ change: (inout Value) throws -> Void
    ) async throws -> Result<Versioned<Value>, any Error> {
        var cached = identity.delivery == .first ? access.cached() : nil
        for attempt in 1...Conflicts.maxAttempts {
            defer { cached = nil }
            var document = cached
            if cached == nil {
                let loaded = try await access.load(checking: identity)
                if loaded.isApplied {
                    access.reportSkippedWrite()
                    return Self.currentValue(of: loaded.document, in: access)
                }
                document = loaded.document
            }

            var value = initial
            let data: [UInt8]
            do {
                if let document { value = try Versioned<Value>(decoding: document, in: access.storage).value }
                data = try access.storage.json(changing: &value, of: access.id, stored: document?.data, by: change)
            } catch {
                // An error counts only if the value was current, and not an outdated one from the cache.
                guard let cached, try await access.load().document?.version != cached.version else { throw error }
                continue
            }

            let condition: TaskWrite.Condition = document.map { .version($0.version) } ?? .absent
            let write = TaskWrite(.write(data), if: condition, ttl: try ttl.lifetime, identity: identity)
            switch try await access.commit(write) {
            case .applied(let version, _): return .success(Versioned(value: value, version: version))
            case .duplicate: return Self.currentValue(of: try await access.load().document, in: access)
            case .refused, .missing, .stale: await Conflicts.pause(after: attempt)
            }
        }
        throw StateError.contended(key: access.key, attempts: Conflicts.maxAttempts)
    }

    /// The value that an update returns if an earlier delivery has applied it.
    private static func currentValue<Value: Codable>(
        of document: StateDocument?,
        in access: SessionAccess
    ) -> Result<Versioned<Value>, any Error> {
        guard let document else { return .failure(updatedAndDeleted(access.key)) }
        do throws(StateError) {
            return .success(try Versioned(decoding: document, in: access.storage))
        } catch {
            return .failure(SharedStateError(error))
        }
    }

    /// Stores a new value.
    ///
    /// - Returns: Its version.
    /// - Throws: `exists` if the session exists.
    @discardableResult
    public func create(_ value: some Encodable, ttl: Expiry = .default, step: String = "") async throws -> Int {
        try await store(.create, value, if: .absent, ttl: ttl, step: step)
    }

    /// Stores a value.
    ///
    /// - Parameters:
    ///   - value: The new value.
    ///   - version: The version to replace. Nil creates the value or replaces any version.
    ///   - ttl: How long the value is kept from now.
    ///   - step: Names this write among the task's others.
    /// - Returns: The new version.
    /// - Throws: `conflict` if another version is stored, and `missing` if none is.
    @discardableResult
    public func write(
        _ value: some Encodable,
        ifVersion version: Int? = nil,
        ttl: Expiry = .default,
        step: String = ""
    ) async throws -> Int {
        try await store(.write, value, if: version.map { .version($0) } ?? .any, ttl: ttl, step: step)
    }

    /// Deletes the session.
    ///
    /// - Returns: Whether the session existed.
    /// - Throws: `conflict` if `version` is given and another one is stored.
    @discardableResult
    public func delete(ifVersion version: Int? = nil, step: String = "") async throws -> Bool {
        try await writing(.delete, step: step) { access, identity in
            let write = TaskWrite(.delete, if: version.map { .version($0) } ?? .any, ttl: .standard, identity: identity)
            return try await access.apply(write) != nil
        }
    }

    /// Sets how long the session is kept from now. Its version stays the same.
    ///
    /// - Returns: Whether the session exists.
    @discardableResult
    public func expire(_ ttl: Expiry, step: String = "") async throws -> Bool {
        try await writing(.expire, step: step) { access, identity in
            try await access.apply(TaskWrite(.expire, if: .any, ttl: try ttl.lifetime, identity: identity)) != nil
        }
    }

    /// Whether an earlier delivery of this message has applied the step's next write. Use it to skip expensive work.
    /// Without a `step`, it refers to the next `update` or `write`.
    public func isApplied(step: String = "") async throws -> Bool {
        try await using { access in
            await context.run.prepareWrite(to: access, context.services)
            let isOneSeries = !step.isEmpty || origin?.operation != nil
            let operations: [WriteNumbers.Operation] = isOneSeries ? [.update] : [.update, .write]
            for operation in operations {
                let identity = context.run.nextWrite(in: series(operation, step: step, of: access.key))
                guard identity.delivery != .first, try await access.load(checking: identity).isApplied else { continue }
                if !isOneSeries { stopComparing(access) }
                return true
            }
            return false
        }
    }

    private static func updatedAndDeleted(_ key: String) -> SharedStateError {
        SharedStateError(
            .missing,
            "an earlier delivery of this task has updated \(key), which has since been deleted or has expired; "
                + "delete it in a later task, or catch this error"
        )
    }

    private func store(
        _ operation: WriteNumbers.Operation,
        _ value: some Encodable,
        if condition: TaskWrite.Condition,
        ttl: Expiry,
        step: String
    ) async throws -> Int {
        try await writing(operation, step: step) { access, identity in
            let data = try access.storage.json(value, of: access.id)
            let write = TaskWrite(.write(data), if: condition, ttl: try ttl.lifetime, identity: identity)
            guard let version = try await access.apply(write) else { throw StateError.missing(key: access.key) }
            return version
        }
    }

    /// The innermost `once` step that the caller is inside of, or an empty string.
    var enclosingStep: String { origin?.within ?? TaskContext.enclosingSteps.last ?? "" }

    private func series(_ operation: WriteNumbers.Operation, step: String, of key: String) -> WriteNumbers.Series {
        WriteNumbers.Series(key: key, operation: origin?.operation ?? operation, step: step, within: enclosingStep)
    }

    /// Calls `body` with the identity of the task's next write of this operation or step.
    private func writing<Result>(
        _ operation: WriteNumbers.Operation,
        step: String,
        _ body: (SessionAccess, TaskWrite.Identity) async throws -> Result
    ) async throws -> Result {
        try await using { access in
            await context.run.prepareWrite(to: access, context.services)
            if origin == nil, step.isEmpty { try await rejectOtherWrite(before: operation, access) }
            let series = series(operation, step: step, of: access.key)
            return try await context.run.numberingWrite(in: series) { try await body(access, $0) }
        }
    }

    /// Calls `body` with access to the document, and converts its errors to ``SharedStateError``.
    func using<Result>(_ body: (SessionAccess) async throws -> Result) async throws -> Result {
        guard let id else {
            throw SharedStateError(
                .noSession,
                "task \(context.message.name) has no session ID; pass a string, an integer or a UUID in the keyword argument "
                    + "or header \(StateSettings.sessionKey)"
            )
        }
        return try await SharedStateError.converting { try await body(try SessionAccess(id, kind, context)) }
    }
}
