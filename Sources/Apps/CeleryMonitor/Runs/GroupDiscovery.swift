import CeleryProtocol
import CeleryWorker
import ChardAlerts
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
        var open: [String: ContinuousClock.Instant] = [:]
        var isSearching = false
    }

    private let state = Mutex(State())
    private let restFactor: Int

    /// The search in one direction ends after so many tasks that are not members.
    private static let maxMisses = 100
    private static let maxAncestors = 20
    private static let maxMemberships = 100_000
    private static let maxOpen = 1000

    /// - Parameter restFactor: A group is searched again only after so many times the duration of its last search.
    init(restFactor: Int = 20) { self.restFactor = restFactor }

    /// Searches for the groups of these tasks. Returns false at once if another search is running.
    ///
    /// - Returns: Whether the history has changed.
    func search(from seeds: [TaskRecord], in history: History, read: Read) async throws -> Bool {
        guard state.withLock({ state in !exchange(&state.isSearching, with: true) }) else { return false }
        defer { state.withLock { $0.isSearching = false } }

        var searched = Set<String>()
        var hasChanged = false
        for seed in seeds where isWorthReading(seed) {
            let parent = if let id = seed.parentID { try await history.task(id) } else { TaskRecord?.none }
            guard parent?.chordID != seed.id, let group = try await membership(seed, read).group,
                searched.insert(group).inserted
            else { continue }

            // A chord's body can carry the group of its header, and arrive long after it.
            var first = seed
            if let parent, try await membership(parent, read).group == group { first = parent }
            if try await record(group, around: first, history, read) { hasChanged = true }
        }
        return hasChanged
    }

    /// Whether the task's stored result has shown that it is in no group.
    func isKnownAlone(_ id: String) -> Bool {
        state.withLock { $0.memberships[id].map { $0.isStored && $0.group == nil } ?? false }
    }

    /// Leaves out the tasks that descend from other tasks of the list, because those that follow a chord can carry its
    /// group too.
    private func withoutDescendants(_ tasks: [TaskRecord], _ history: History) async throws -> [TaskRecord] {
        let ids = Set(tasks.map(\.id))
        var followers = ids
        for parent in Set(tasks.compactMap(\.parentID)).subtracting(ids) {
            var ancestor: String? = parent
            for _ in 0..<Self.maxAncestors {
                guard let id = ancestor, !ids.contains(id) else { break }
                ancestor = try await history.task(id)?.parentID
            }
            if ancestor.map(ids.contains) == true { followers.insert(parent) }
        }

        func without(parents: Set<String>) -> [TaskRecord] {
            tasks.filter { $0.parentID == $0.id || $0.parentID.map(parents.contains) != true }
        }
        // A task that is replaced by a chord is both the members' parent and their body.
        let members = without(parents: followers)
        return members.isEmpty ? without(parents: ids) : members
    }

    /// Whether the task may be in a group that is not recorded yet, or in one that may have grown.
    private func isWorthReading(_ task: TaskRecord) -> Bool {
        guard let group = task.groupID else { return task.isEnded && !task.isProcessStep }
        return state.withLock { state in
            guard let nextSearch = state.open[group] else { return false }
            return nextSearch <= .now
        }
    }

    /// Finds the members and the body of a group, and records them.
    ///
    /// - Returns: Whether the history has changed.
    private func record(_ group: String, around seed: TaskRecord, _ history: History, _ read: Read) async throws -> Bool
    {
        let began = ContinuousClock.now
        var candidates = [seed]
        for isLater in [false, true] {
            candidates += try await members(of: group, from: seed, isLater: isLater, history, read)
        }
        let members = try await withoutDescendants(candidates, history)
        let body = try await body(after: members, history, read)

        state.withLock { state in
            if state.open.count >= Self.maxOpen { state.open = [:] }
            state.open[group] = body == nil ? .now + (.now - began) * restFactor : nil
        }

        let isRecorded = members.allSatisfy { $0.groupID == group && (body == nil || $0.chordID != nil) }
        guard !isRecorded else { return false }
        try await history.join(members, group: group, body: body)
        return true
    }

    /// Collects the members of a group among the tasks that arrived before or after `seed`.
    private func members(
        of group: String,
        from seed: TaskRecord,
        isLater: Bool,
        _ history: History,
        _ read: Read
    ) async throws -> [TaskRecord] {
        var members = [TaskRecord]()
        var last = seed.id
        var misses = 0
        while members.count < WorkflowOutline.maxTasks {
            let tasks = try await history.neighbours(of: last, isLater: isLater, limit: Self.maxMisses)
            guard let next = tasks.last else { break }
            for task in tasks {
                let taskGroup =
                    if let reported = task.groupID { reported } else { try await membership(task, read).group }
                misses = taskGroup == group ? 0 : misses + 1
                if misses == 0 { members.append(task) }
                if misses == Self.maxMisses { return members }
            }
            last = next.id
        }
        return members
    }

    /// Finds a chord's body. The member that ends last sends it, after it has stored its result with the list of its
    /// children.
    private func body(after members: [TaskRecord], _ history: History, _ read: Read) async throws -> TaskRecord? {
        let lastEndedFirst = members.sorted { ($0.ended ?? .infinity) > ($1.ended ?? .infinity) }
        for member in lastEndedFirst.prefix(20) {
            let children = try await history.children(of: member, limit: 1000)
            guard !children.isEmpty else { continue }
            let own = try await membership(member, read)
            if own.group != nil, let body = children.first(where: { !own.children.contains($0.id) }) { return body }
        }
        return nil
    }

    private func membership(_ task: TaskRecord, _ read: Read) async throws -> Membership {
        if let cached = state.withLock({ $0.memberships[task.id] }) { return cached }
        let meta = try await read(task.id)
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

extension Monitor {
    /// Searches the newest workflows of Celery's workers for groups, before anyone looks at them and before their
    /// results expire.
    func watchGroups() async throws {
        while true {
            try await celery.clock.sleep(for: .seconds(5))
            guard history.isWriter, celery.resultClient != nil, fleet.workers.contains(where: \.runsOtherSoftware),
                let rows = try? await history.workflows(after: nil, limit: 40).rows
            else { continue }
            let open = rows.filter { $0.kind != "chord" }
            let seeds = try? await history.possibleMembers(inWorkflows: open.map(\.id))
            _ = await discoverGroups(from: (seeds ?? []).filter(ranOnCelery))
        }
    }

    /// Whether a workflow that looks like a chain may be a chord. In Celery's events, a chord's last member and its
    /// body look like a chain, and only a stored result shows the difference.
    ///
    /// - Parameter seeds: Tasks of the workflow, and maybe of others, that `discoverGroups` has been given.
    func mayBeChord(_ row: WorkflowRow, seeds: [TaskRecord]) -> Bool {
        let own = seeds.filter { $0.workflowID == row.id }
        return row.kind == "chain" && own.contains(where: ranOnCelery) && !own.contains { groups.isKnownAlone($0.id) }
    }

    private func ranOnCelery(_ task: TaskRecord) -> Bool {
        task.worker.flatMap(fleet.worker)?.runsOtherSoftware == true
    }

    /// Searches in the background. A page waits only briefly, and is updated live when the search takes longer.
    ///
    /// - Returns: Whether the history has changed in that time.
    func discoverGroups(from seeds: [TaskRecord]) async -> Bool {
        guard !seeds.isEmpty, !dependencies.isDown(.redis) else { return false }
        let (results, continuation) = AsyncStream.makeStream(of: Bool.self)
        // The task is detached, so that the limits of the page's own requests do not apply.
        Task.detached {
            let hasChanged = try? await groups.search(from: seeds, in: history) { id in
                do {
                    return try await storedResult(id)
                } catch is MonitorError {
                    return nil
                }
            }
            if hasChanged == true { changes.announce(.tasks) }
            continuation.yield(hasChanged ?? false)
        }
        let timer = Task {
            try await Task.sleep(for: .milliseconds(100))
            continuation.yield(false)
        }
        defer { timer.cancel() }
        return await results.first { _ in true } ?? false
    }
}

extension WorkerStatus {
    /// Whether the worker is known not to be Chard's, so that its events name no groups.
    fileprivate var runsOtherSoftware: Bool { software != nil && !isChard }
}
