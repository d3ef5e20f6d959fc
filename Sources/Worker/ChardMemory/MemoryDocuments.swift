import ChardState

/// Sessions or agent states in memory, under the rules of `StateScripts`.
struct MemoryDocuments: DocumentStorage {
    /// The writes that tasks have made to one document, so that a repeated task does not apply a write twice.
    struct WriteLog {
        /// What is known about a write.
        enum Mark {
            /// A message that had not run before made the write.
            case firstRun
            /// A message that may have run before made the write.
            case repeatedRun
            /// The write's message has finished, and will not be delivered again.
            case retired
            /// The write created the document.
            case created
            /// The write found no document to delete or expire.
            case foundMissing
        }

        /// The highest fence that a write has had.
        var fence = 0
        /// The marks of each write, by its ID.
        var marks: [String: Set<Mark>] = [:]
        /// The writes' IDs, oldest first.
        var order: [String] = []

        func has(_ mark: Mark, for id: String) -> Bool { marks[id]?.contains(mark) == true }

        /// Whether this delivery must treat the write as applied. Identical messages share their writes' IDs, so that
        /// depends on the kind of delivery.
        func contains(_ write: TaskWrite.Identity) -> Bool {
            if has(.repeatedRun, for: write.id) { return true }
            if write.delivery != .first, has(.firstRun, for: write.id) { return true }
            return write.delivery == .stale && has(.retired, for: write.id)
        }

        mutating func record(_ write: TaskWrite, outcome: TaskWrite.Outcome) {
            let id = write.identity.id
            fence = max(fence, write.fence)
            order.append(id)
            marks[id, default: []].insert(write.identity.delivery == .repeat ? .repeatedRun : .firstRun)
            if write.condition == .absent { marks[id, default: []].insert(.created) }
            if outcome == .missing { marks[id, default: []].insert(.foundMissing) }
        }

        mutating func retire(_ id: String) {
            marks[id, default: []].subtract([.firstRun, .repeatedRun])
            marks[id, default: []].insert(.retired)
        }

        /// The outcome for a write that the log already contains. `version` is the document's current version.
        func outcome(ofRepeated write: TaskWrite, version: Int) -> TaskWrite.Outcome {
            let id = write.identity.id
            // The recorded write was not a creation, so this creation is a different write.
            if write.condition == .absent, !has(.created, for: id) { return .refused(version: version) }
            if case .write = write.action { return .duplicate(version: version) }
            return has(.foundMissing, for: id) ? .missing : .duplicate(version: version)
        }
    }

    let state: MemoryState
    let kind: StateKind
    /// The time to live of a document for which none is given.
    let standardTTL: Duration?

    func key(_ name: String) throws(StateError) -> String { try kind.key(name) }

    func create(_ name: String, _ data: [UInt8], ttl: Lifetime) throws(StateError) -> StateDocument {
        try store(name, data, if: .absent, ttl)
    }

    func createMany(_ names: [String], ttl: Lifetime, _ source: @escaping Source) throws(StateError) -> [String] {
        var existing: [String] = []
        for (index, name) in names.enumerated() {
            var data: [UInt8] = []
            try source(index, &data)
            if case .refused = try apply(name, .write(data), if: .absent, ttl) { existing.append(name) }
        }
        return existing
    }

    func put(_ name: String, _ data: [UInt8], ttl: Lifetime) throws(StateError) -> StateDocument {
        try store(name, data, if: .any, ttl)
    }

    func read(_ name: String) throws(StateError) -> StateDocument? { try load(name, checking: nil).document }

    func readMany(_ names: [String]) throws(StateError) -> [StateDocument] { try names.map(read).compactMap { $0 } }

    func replace(_ read: StateDocument, with data: [UInt8], ttl: Lifetime) throws(StateError) -> StateDocument {
        try store(read.name, data, if: .version(read.version), ttl)
    }

    func delete(_ name: String, version: Int?) throws(StateError) -> Bool {
        let outcome = try apply(name, .delete, if: version.map { .version($0) } ?? .any, .standard)
        if case .refused(let storedVersion) = outcome {
            throw .conflict(key: try key(name), expected: version ?? 0, found: storedVersion)
        }
        return outcome != .missing
    }

    func expire(_ name: String, _ ttl: Lifetime) throws(StateError) -> Bool {
        try apply(name, .expire, if: .any, ttl) != .missing
    }

    func timeToLive(_ name: String) throws(StateError) -> Duration? { try load(name, checking: nil).timeToLive }

    func load(_ name: String, checking write: TaskWrite.Identity?) throws(StateError) -> LoadedDocument {
        let key = try key(name)
        return state.perform { contents in
            let entry = contents[key]
            let log = contents.logs[key] ?? WriteLog()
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
        let log = state.perform { $0.logs[key] ?? WriteLog() }
        return writes.map { write in
            guard log.contains(write), let index = log.order.lastIndex(of: write.id) else { return nil }
            return log.order.count - index
        }
    }

    func commit(_ name: String, _ write: TaskWrite) throws(StateError) -> TaskWrite.Outcome {
        let key = try checkedKey(name, write.action)
        return state.perform { contents in
            var log = contents.logs[key] ?? WriteLog()
            if write.fence != 0, write.fence < log.fence { return .stale(fence: log.fence) }
            if log.contains(write.identity) {
                return log.outcome(ofRepeated: write, version: contents[key]?.version ?? 0)
            }

            let outcome = apply(name, key: key, write.action, if: write.condition, write.ttl, to: &contents)
            switch (outcome, write.action) {
            case (.refused, _), (.missing, .write): return outcome
            default: break
            }

            log.record(write, outcome: outcome)
            contents.logs[key] = log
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

    /// Writes a document, and throws if the condition does not hold.
    private func store(
        _ name: String,
        _ data: [UInt8],
        if condition: TaskWrite.Condition,
        _ ttl: Lifetime
    ) throws(StateError) -> StateDocument {
        switch (try apply(name, .write(data), if: condition, ttl), condition) {
        case (.applied(let version, _), _): return StateDocument(name: name, version: version, data: data)
        case (.refused(let storedVersion), .version(let expected)):
            throw .conflict(key: try key(name), expected: expected, found: storedVersion)
        case (.refused, _): throw .exists(key: try key(name))
        default: throw .missing(key: try key(name))
        }
    }

    /// Returns a document's key, and throws if the action would write too much data.
    private func checkedKey(_ name: String, _ action: TaskWrite.Action) throws(StateError) -> String {
        let key = try key(name)
        let limit = StateOptions().maxDocumentBytes
        if case .write(let data) = action, data.count > limit {
            throw .tooLarge(key: key, bytes: data.count, limit: limit)
        }
        return key
    }

    private func apply(
        _ name: String,
        _ action: TaskWrite.Action,
        if condition: TaskWrite.Condition,
        _ ttl: Lifetime
    ) throws(StateError) -> TaskWrite.Outcome {
        let key = try checkedKey(name, action)
        return state.perform { apply(name, key: key, action, if: condition, ttl, to: &$0) }
    }

    /// Applies an action to a document if the condition holds.
    private func apply(
        _ name: String,
        key: String,
        _ action: TaskWrite.Action,
        if condition: TaskWrite.Condition,
        _ lifetime: Lifetime,
        to contents: inout MemoryState.Contents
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
