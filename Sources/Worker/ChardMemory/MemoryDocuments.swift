import ChardState

/// The counterpart of `StateScripts`.
struct MemoryDocuments: DocumentStorage {
    struct WriteLog {
        var fence = 0
        var entries: Set<String> = []
        /// The writes' IDs, oldest first.
        var order: [String] = []

        func contains(_ write: TaskWrite.Identity) -> Bool {
            entries.contains(write.id + "r") || write.delivery != .first && entries.contains(write.id + "f")
                || write.delivery == .stale && entries.contains(write.id + "d")
        }
    }

    let state: MemoryState
    let kind: StateKind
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
        if case .refused(let found) = outcome {
            throw .conflict(key: try key(name), expected: version ?? 0, found: found)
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
        return writes.map { log.contains($0) ? log.order.lastIndex(of: $0.id).map { log.order.count - $0 } : nil }
    }

    func commit(_ name: String, _ write: TaskWrite) throws(StateError) -> TaskWrite.Outcome {
        let key = try checkedKey(name, write.action)
        return state.perform { contents in
            var log = contents.logs[key] ?? WriteLog()
            let id = write.identity.id
            let version = contents[key]?.version ?? 0
            if write.fence != 0, write.fence < log.fence { return .stale(fence: log.fence) }
            if log.contains(write.identity) {
                let isOtherWrite = write.condition == .absent && !log.entries.contains(id + "c")
                if isOtherWrite { return .refused(version: version) }
                if case .write = write.action { return .duplicate(version: version) }
                return log.entries.contains(id + "m") ? .missing : .duplicate(version: version)
            }
            let outcome = apply(name, key, write.action, if: write.condition, write.ttl, to: &contents)
            switch (outcome, write.action) {
            case (.refused, _), (.missing, .write): return outcome
            default: break
            }
            log.fence = max(log.fence, write.fence)
            log.entries.insert(id + (write.identity.delivery == .repeat ? "r" : "f"))
            log.order.append(id)
            if write.condition == .absent { log.entries.insert(id + "c") }
            if outcome == .missing { log.entries.insert(id + "m") }
            contents.logs[key] = log
            return outcome
        }
    }

    func retire(_ writes: [TaskWrite.Identity], of name: String) throws(StateError) {
        let key = try key(name)
        state.perform { contents in
            for write in writes {
                contents.logs[key]?.entries.subtract([write.id + "f", write.id + "r"])
                contents.logs[key]?.entries.insert(write.id + "d")
            }
        }
    }

    private func store(
        _ name: String,
        _ data: [UInt8],
        if condition: TaskWrite.Condition,
        _ ttl: Lifetime
    ) throws(StateError) -> StateDocument {
        switch (try apply(name, .write(data), if: condition, ttl), condition) {
        case (.applied(let version, _), _): return StateDocument(name: name, version: version, data: data)
        case (.refused(let found), .version(let expected)):
            throw .conflict(key: try key(name), expected: expected, found: found)
        case (.refused, _): throw .exists(key: try key(name))
        default: throw .missing(key: try key(name))
        }
    }

    private func checkedKey(_ name: String, _ action: TaskWrite.Action) throws(StateError) -> String {
        let (key, limit) = (try key(name), StateOptions().maxDocumentBytes)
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
        return state.perform { apply(name, key, action, if: condition, ttl, to: &$0) }
    }

    private func apply(
        _ name: String,
        _ key: String,
        _ action: TaskWrite.Action,
        if condition: TaskWrite.Condition,
        _ lifetime: Lifetime,
        to contents: inout MemoryState.Contents
    ) -> TaskWrite.Outcome {
        let stored = contents[key]?.version
        let ttl = lifetime.resolved(standard: standardTTL)
        if let stored, condition != .any, condition != .version(stored) { return .refused(version: stored) }
        if case .version = condition, stored == nil { return .missing }
        if case .write(let data) = action {
            return .applied(version: contents.write(kind, name, key: key, data, ttl: ttl), timeToLive: ttl)
        }
        guard let stored else { return .missing }
        if case .delete = action {
            _ = contents.delete(kind, name, key: key)
        } else {
            let expiry = contents.expiry(after: ttl)
            contents.entries[key]?.expiry = expiry
            contents.changes.append(StateChange(kind: kind, name: name, change: .expiry, version: stored))
        }
        return .applied(version: stored, timeToLive: ttl)
    }
}
