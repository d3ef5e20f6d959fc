import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import Synchronization

/// Finds the groups and chords that ran on Python workers, and records them in the history.
///
/// Celery's events name no group, but each member's stored result does. Reading every result would double the load on
/// the result backend, so the search starts from the tasks on a page and follows their neighbours in the history.
final class GroupDiscovery: Sendable {
    /// Reads a task's stored result.
    typealias Read = @Sendable (_ id: String) async throws -> ResultMeta?

    /// What a task's stored result says about it.
    private struct Membership: Sendable {
        var group: String?
        /// Whether the task has a stored result at all.
        var isStored = false
        /// The tasks that the task sent itself. A chord's body is not among them.
        var children: Set<String> = []
    }

    private struct State {
        /// A cache for tasks that have ended, by task ID.
        var memberships: [String: Membership] = [:]
        /// Groups without a body so far, which can still grow, and when to look at them again.
        var nextSearches: [String: ContinuousClock.Instant] = [:]
        var isSearching = false
    }

    /// Where one search reads from.
    private struct Sources {
        var history: History
        var read: Read
    }

    private let state = Mutex(State())
    private let restFactor: Int

    /// The search in one direction ends after so many tasks that are not members.
    private static let maxMisses = 100
    private static let maxAncestors = 20
    /// A chord's body is looked for among the first children of the members that ended last.
    private static let maxBodySenders = 20
    private static let maxChildren = 1000
    private static let maxMemberships = 100_000
    private static let maxNextSearches = 1000

    /// - Parameter restFactor: A group is searched again only after so many times the duration of its last search.
    init(restFactor: Int = 20) { self.restFactor = restFactor }

    /// Searches for the groups of these tasks. Returns false at once if another search is running.
    ///
    /// - Returns: Whether the history has changed.
    func search(from seeds: [TaskRecord], in history: History, read: @escaping Read) async throws -> Bool {
        guard state.withLock({ state in !exchange(&state.isSearching, with: true) }) else { return false }
        defer { state.withLock { $0.isSearching = false } }

        let sources = Sources(history: history, read: read)
        var searched = Set<String>()
        var hasChanged = false
        for seed in seeds where isWorthReading(seed) {
            var parent: TaskRecord?
            if let parentID = seed.parentID { parent = try await history.task(parentID) }
            let isRecordedAsBody = parent?.chordID == seed.id
            if isRecordedAsBody { continue }

            guard let group = try await loadMembership(of: seed, from: sources).group else { continue }
            guard searched.insert(group).inserted else { continue }

            // A chord's body can carry the group of its header, and arrive long after it.
            var start = seed
            if let parent, try await loadMembership(of: parent, from: sources).group == group { start = parent }
            if try await record(group, around: start, from: sources) { hasChanged = true }
        }
        return hasChanged
    }

    /// Whether the task's stored result has shown that it is in no group.
    func isKnownAlone(_ id: String) -> Bool {
        guard let membership = state.withLock({ $0.memberships[id] }) else { return false }
        return membership.isStored && membership.group == nil
    }

    /// Leaves out the tasks that descend from other tasks of the list, because those that follow a chord can carry its
    /// group too.
    private func withoutDescendants(_ tasks: [TaskRecord], in history: History) async throws -> [TaskRecord] {
        let ids = Set(tasks.map(\.id))
        var idsAndDescendants = ids
        for parent in Set(tasks.compactMap(\.parentID)).subtracting(ids) {
            if try await descends(parent, fromAnyOf: ids, in: history) { idsAndDescendants.insert(parent) }
        }

        func withoutChildren(of parents: Set<String>) -> [TaskRecord] {
            tasks.filter { task in
                guard let parent = task.parentID, parent != task.id else { return true }
                return !parents.contains(parent)
            }
        }
        // A task that is replaced by a chord is both the members' parent and their body.
        let members = withoutChildren(of: idsAndDescendants)
        return members.isEmpty ? withoutChildren(of: ids) : members
    }

    private func descends(_ id: String, fromAnyOf ancestors: Set<String>, in history: History) async throws -> Bool {
        var current = id
        for _ in 0..<Self.maxAncestors {
            guard let parent = try await history.task(current)?.parentID else { return false }
            if ancestors.contains(parent) { return true }
            current = parent
        }
        return false
    }

    /// Whether the task may be in a group that is not recorded yet, or in one that may have grown.
    private func isWorthReading(_ task: TaskRecord) -> Bool {
        guard let group = task.groupID else { return task.isEnded && !task.isProcessStep }
        return state.withLock { state in
            guard let nextSearch = state.nextSearches[group] else { return false }
            return nextSearch <= .now
        }
    }

    /// Finds the members and the body of a group, and records them.
    ///
    /// - Returns: Whether the history has changed.
    private func record(_ group: String, around seed: TaskRecord, from sources: Sources) async throws -> Bool {
        let began = ContinuousClock.now
        var candidates = [seed]
        for isLater in [false, true] {
            candidates += try await members(of: group, nextTo: seed, isLater: isLater, from: sources)
        }
        let members = try await withoutDescendants(candidates, in: sources.history)
        let body = try await body(after: members, from: sources)

        state.withLock { state in
            if state.nextSearches.count >= Self.maxNextSearches { state.nextSearches = [:] }
            state.nextSearches[group] = body == nil ? .now + (.now - began) * restFactor : nil
        }

        let isRecorded = members.allSatisfy { $0.groupID == group && (body == nil || $0.chordID != nil) }
        guard !isRecorded else { return false }
        try await sources.history.join(members, group: group, body: body)
        return true
    }

    /// Collects the members of a group among the tasks that arrived before or after `seed`.
    private func members(
        of group: String,
        nextTo seed: TaskRecord,
        isLater: Bool,
        from sources: Sources
    ) async throws -> [TaskRecord] {
        var members = [TaskRecord]()
        var last = seed.id
        var misses = 0
        while members.count < WorkflowOutline.maxTasks {
            let tasks = try await sources.history.neighbours(of: last, isLater: isLater, limit: Self.maxMisses)
            guard let next = tasks.last else { break }
            for task in tasks {
                if try await groupID(of: task, from: sources) == group {
                    members.append(task)
                    misses = 0
                } else {
                    misses += 1
                }
                if misses == Self.maxMisses { return members }
            }
            last = next.id
        }
        return members
    }

    /// Finds a chord's body. The member that ends last sends it, after it has stored its result with the list of its
    /// children.
    private func body(after members: [TaskRecord], from sources: Sources) async throws -> TaskRecord? {
        let lastEndedFirst = members.sorted { ($0.ended ?? .infinity) > ($1.ended ?? .infinity) }
        for member in lastEndedFirst.prefix(Self.maxBodySenders) {
            let children = try await sources.history.children(of: member, limit: Self.maxChildren)
            guard !children.isEmpty else { continue }
            let own = try await loadMembership(of: member, from: sources)
            if own.group != nil, let body = children.first(where: { !own.children.contains($0.id) }) { return body }
        }
        return nil
    }

    private func groupID(of task: TaskRecord, from sources: Sources) async throws -> String? {
        if let reported = task.groupID { return reported }
        return try await loadMembership(of: task, from: sources).group
    }

    /// Reads a task's stored result. It is cached once the task has ended.
    private func loadMembership(of task: TaskRecord, from sources: Sources) async throws -> Membership {
        if let cached = state.withLock({ $0.memberships[task.id] }) { return cached }
        let meta = try await sources.read(task.id)
        var membership = Membership(group: meta?.groupID, isStored: meta != nil)
        if membership.group != nil { membership.children = Self.ids(in: .array(meta?.children ?? [])) }
        guard task.isEnded else { return membership }
        state.withLock { [membership] state in
            if state.memberships.count >= Self.maxMemberships { state.memberships = [:] }
            state.memberships[task.id] = membership
        }
        return membership
    }

    /// Children are stored as nested lists of IDs.
    private static func ids(in value: CeleryValue) -> Set<String> {
        if let id = value.stringValue { return [id] }
        return (value.arrayValue ?? []).reduce(into: []) { $0.formUnion(ids(in: $1)) }
    }
}
