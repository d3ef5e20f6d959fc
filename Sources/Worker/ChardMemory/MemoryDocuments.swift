import ChardState

/// Sessions or agent states in memory, under the rules of `StateScripts`.
struct MemoryDocuments: DocumentStorage {
    let state: MemoryState
    let kind: StateKind
    /// The time to live of a document for which none is given.
    let standardTTL: Duration?

    func key(_ name: String) throws(StateError) -> String { try kind.key(name) }

    func create(_ name: String, _ data: [UInt8], ttl: Lifetime) throws(StateError) -> StateDocument {
        try store(data, as: name, if: .absent, ttl: ttl)
    }

    func createMany(_ names: [String], ttl: Lifetime, _ source: @escaping Source) throws(StateError) -> [String] {
        var existing: [String] = []
        for (index, name) in names.enumerated() {
            var data: [UInt8] = []
            try source(index, &data)
            if case .refused = try perform(.write(data), on: name, if: .absent, ttl: ttl) { existing.append(name) }
        }
        return existing
    }

    func put(_ name: String, _ data: [UInt8], ttl: Lifetime) throws(StateError) -> StateDocument {
        try store(data, as: name, if: .any, ttl: ttl)
    }

    func read(_ name: String) throws(StateError) -> StateDocument? { try load(name, checking: nil).document }

    func readMany(_ names: [String]) throws(StateError) -> [StateDocument] { try names.map(read).compactMap { $0 } }

    func replace(_ read: StateDocument, with data: [UInt8], ttl: Lifetime) throws(StateError) -> StateDocument {
        try store(data, as: read.name, if: .version(read.version), ttl: ttl)
    }

    func delete(_ name: String, version: Int?) throws(StateError) -> Bool {
        let condition: TaskWrite.Condition = version.map { .version($0) } ?? .any
        let outcome = try perform(.delete, on: name, if: condition, ttl: .standard)
        if case .refused(let storedVersion) = outcome {
            throw .conflict(key: try key(name), expected: version ?? 0, found: storedVersion)
        }
        return outcome != .missing
    }

    func expire(_ name: String, _ ttl: Lifetime) throws(StateError) -> Bool {
        try perform(.expire, on: name, if: .any, ttl: ttl) != .missing
    }

    func timeToLive(_ name: String) throws(StateError) -> Duration? { try load(name, checking: nil).timeToLive }

    func load(_ name: String, checking write: TaskWrite.Identity?) throws(StateError) -> LoadedDocument {
        let key = try key(name)
        return state.perform { contents in
            let entry = contents[key]
            let log = contents.logs[key] ?? MemoryWriteLog()
            let now = contents.now
            return LoadedDocument(
                document: entry.map { StateDocument(name: name, version: $0.version, data: $0.data) },
                timeToLive: entry?.expiry.map { .microseconds($0 - now) },
                isApplied: write.map(log.contains) ?? false
            )
        }
    }

    func ages(of writes: [TaskWrite.Identity], to name: String) throws(StateError) -> [Int?] {
        let key = try key(name)
        let log = state.perform { $0.logs[key] ?? MemoryWriteLog() }
        return writes.map { write in
            guard log.contains(write), let index = log.order.lastIndex(of: write.id) else { return nil }
            return log.order.count - index
        }
    }

    func commit(_ name: String, _ write: TaskWrite) throws(StateError) -> TaskWrite.Outcome {
        let key = try checkedKey(of: name, for: write.action)
        return state.perform { contents in
            var log = contents.logs[key] ?? MemoryWriteLog()
            if write.fence != 0, write.fence < log.fence { return .stale(fence: log.fence) }
            if log.contains(write.identity) {
                return log.outcome(ofRepeated: write, version: contents[key]?.version ?? 0)
            }

            let outcome = apply(write.action, to: name, key: key, if: write.condition, ttl: write.ttl, in: &contents)
            if !Self.isRejection(outcome, of: write.action) {
                log.record(write, outcome: outcome)
                contents.logs[key] = log
            }
            return outcome
        }
    }

    func retire(_ writes: [TaskWrite.Identity], of name: String) throws(StateError) {
        let key = try key(name)
        state.perform { contents in
            for write in writes {
                contents.logs[key]?.retire(write.id)
            }
        }
    }

    /// Whether an action has failed. Deleting or expiring a missing document counts as done.
    private static func isRejection(_ outcome: TaskWrite.Outcome, of action: TaskWrite.Action) -> Bool {
        switch (outcome, action) {
        case (.refused, _), (.missing, .write): true
        default: false
        }
    }

    /// Writes a document, and throws if the condition does not hold.
    private func store(
        _ data: [UInt8],
        as name: String,
        if condition: TaskWrite.Condition,
        ttl: Lifetime
    ) throws(StateError) -> StateDocument {
        let outcome = try perform(.write(data), on: name, if: condition, ttl: ttl)
        switch (outcome, condition) {
        case (.applied(let version, _), _): return StateDocument(name: name, version: version, data: data)
        case (.refused(let storedVersion), .version(let expected)):
            throw .conflict(key: try key(name), expected: expected, found: storedVersion)
        case (.refused, _): throw .exists(key: try key(name))
        default: throw .missing(key: try key(name))
        }
    }

    /// Returns a document's key, and throws if the action would write too much data.
    private func checkedKey(of name: String, for action: TaskWrite.Action) throws(StateError) -> String {
        let key = try key(name)
        let limit = StateOptions().maxDocumentBytes
        if case .write(let data) = action, data.count > limit {
            throw .tooLarge(key: key, bytes: data.count, limit: limit)
        }
        return key
    }

    /// Runs an action as one request, outside any task's write log.
    private func perform(
        _ action: TaskWrite.Action,
        on name: String,
        if condition: TaskWrite.Condition,
        ttl: Lifetime
    ) throws(StateError) -> TaskWrite.Outcome {
        let key = try checkedKey(of: name, for: action)
        return state.perform { apply(action, to: name, key: key, if: condition, ttl: ttl, in: &$0) }
    }

    /// Applies an action to a document if the condition holds.
    private func apply(
        _ action: TaskWrite.Action,
        to name: String,
        key: String,
        if condition: TaskWrite.Condition,
        ttl lifetime: Lifetime,
        in contents: inout MemoryState.Contents
    ) -> TaskWrite.Outcome {
        let storedVersion = contents[key]?.version
        let ttl = lifetime.resolved(standard: standardTTL)
        if let storedVersion, condition != .any, condition != .version(storedVersion) {
            return .refused(version: storedVersion)
        }
        if case .version = condition, storedVersion == nil { return .missing }

        switch action {
        case .write(let data):
            return .applied(version: contents.write(kind, name, key: key, data, ttl: ttl), timeToLive: ttl)
        case .delete:
            guard let storedVersion else { return .missing }
            _ = contents.delete(kind, name, key: key)
            return .applied(version: storedVersion, timeToLive: ttl)
        case .expire:
            guard let storedVersion else { return .missing }
            let expiry = contents.expiry(after: ttl)
            contents.entries[key]?.expiry = expiry
            contents.changes.append(StateChange(kind: kind, name: name, change: .expiry, version: storedVersion))
            return .applied(version: storedVersion, timeToLive: ttl)
        }
    }
}
