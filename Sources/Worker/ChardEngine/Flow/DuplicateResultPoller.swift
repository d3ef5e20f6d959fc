/// Copies results to the followers of tasks that ended elsewhere, such as in a Celery worker.
///
/// The list of followed tasks is in the store, so any worker of the followers' queue can do this.
struct DuplicateResultPoller {
    let store: any HoldStore
    let followers: DuplicateResults

    static let interval = Duration.seconds(3)
    /// A task is not due until it has been listed for a lease.
    static let idleInterval = HoldLimits.lease

    /// Checks the followed tasks of a queue that are due, and returns the time until more may be due.
    func run(_ lane: Lane) async throws -> Duration {
        guard let due = try await store.dueOriginals(in: lane.queue.name) else { return Self.idleInterval }
        var failure: (any Error)?
        for (original, isOverdue) in due {
            // One result that cannot be read must not hold up the others.
            do { try await check(original, isOverdue: isOverdue, lane) } catch { failure = error }
        }
        if let failure { throw failure }
        return due.count == FollowedTask.page ? .zero : Self.interval
    }

    /// Notifies a task's followers if it has a final state, or if it is overdue.
    private func check(_ original: FollowedTask, isOverdue: Bool, _ lane: Lane) async throws {
        guard try await !store.unwatchOriginal(original, in: lane.queue.name), let known = lane.tasks[original.task]
        else { return }
        let stored = try await followers.stored(original.id, known)
        if let finalState = stored {
            try await followers.notifyFollowers(with: finalState)
        } else if isOverdue {
            try await followers.notifyFollowers(with: DuplicateResults.FinalState(of: original.id, known))
        }
    }
}
