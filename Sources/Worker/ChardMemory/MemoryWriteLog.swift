import ChardState

/// The writes that tasks have made to one document, so that a repeated task does not apply a write twice.
struct MemoryWriteLog {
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
