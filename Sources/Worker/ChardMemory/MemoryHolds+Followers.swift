import ChardClient
import OrderedCollections

/// The duplicates that follow another task's result, under the rules of `DuplicateScripts`. Times are in milliseconds.
extension MemoryHolds {
    private static let followersPerPage = 1000

    /// How a task has ended, or which other task it follows.
    struct StoredEnd: Sendable {
        let mark: Following
        let writtenAt: Int
        let until: Int

        init(_ mark: Following, lifetime: Duration, now: Int) {
            self.mark = mark
            writtenAt = now
            until = now + lifetime.milliseconds
        }
    }

    /// When a task with followers is checked next, in case it is lost, and when its result is overdue.
    struct CheckSchedule: Sendable {
        /// The interval between two checks is the time for which the task has been watched, divided by this.
        private static let backoffDivisor = 10

        var due: Int
        let deadline: Int

        /// When the check after the one at `now` is due.
        func nextDue(after now: Int) -> Int {
            let watchedFor = FollowedTask.resultTimeout - .milliseconds(deadline - now)
            let bounds = FollowedTask.intervals
            let interval = min(max(watchedFor / Self.backoffDivisor, bounds.lowerBound), bounds.upperBound)
            return now + interval.milliseconds
        }
    }

    package func follow(_ id: String, _ follower: Follower, for time: Duration) async throws -> Following {
        try await perform { state, now in
            if let end = state.ends[id], end.until > now {
                guard case .ended(let followed) = end.mark else { return end.mark }
                return .ended(FollowedEnd(succeeded: followed.succeeded, age: .milliseconds(now - end.writtenAt)))
            }

            state.ends[follower.id] = StoredEnd(.forwarded(to: id), lifetime: time, now: now)
            state.followers[id, default: []].append(follower.text)
            return .added
        }
    }

    package func close(_ id: String, succeeded: Bool, for time: Duration) async throws {
        let mark = Following.ended(FollowedEnd(succeeded: succeeded, age: .zero))
        try await perform { state, now in state.ends[id] = StoredEnd(mark, lifetime: time, now: now) }
    }

    package func followers(of id: String) async throws -> [String] {
        try await perform { state, _ in Array(state.followers[id, default: []].prefix(Self.followersPerPage)) }
    }

    package func answered(_ followers: [String], of id: String) async throws -> Bool {
        try await perform { state, _ in
            var remaining = state.followers[id] ?? []
            for follower in followers {
                if let index = remaining.firstIndex(of: follower) { remaining.remove(at: index) }
            }
            state.followers[id] = remaining.isEmpty ? nil : remaining
            return !remaining.isEmpty
        }
    }

    package func watchOriginal(
        _ original: FollowedTask,
        in queue: String,
        after delay: Duration,
        isSilent: Bool
    ) async throws {
        try await perform { state, now in
            guard state.followers[original.id] != nil else { return }

            let previous = state.followed[queue]?[original]
            let due = max(now + delay.milliseconds, previous?.due ?? 0)
            let usualDeadline = previous?.deadline ?? now + FollowedTask.resultTimeout.milliseconds
            let deadline = isSilent ? now : usualDeadline
            state.followed[queue, default: [:]][original] = CheckSchedule(due: due, deadline: deadline)
        }
    }

    package func dueOriginals(in queue: String) async throws -> [(original: FollowedTask, isOverdue: Bool)]? {
        try await perform { state, now in
            guard let followed = state.followed[queue], !followed.isEmpty else { return nil }
            let due = followed.filter { $0.value.due <= now }

            var originals: [(original: FollowedTask, isOverdue: Bool)] = []
            for (original, schedule) in due.elements.prefix(FollowedTask.page) {
                state.followed[queue]?[original]?.due = schedule.nextDue(after: now)
                originals.append((original: original, isOverdue: schedule.deadline <= now))
            }
            return originals
        }
    }

    package func unwatchOriginal(_ original: FollowedTask, in queue: String) async throws -> Bool {
        try await perform { state, _ in
            guard state.followers[original.id] == nil else { return false }
            state.followed[queue]?[original] = nil
            return true
        }
    }
}
