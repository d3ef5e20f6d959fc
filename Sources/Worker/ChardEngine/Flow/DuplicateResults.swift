import CeleryProtocol
import ChardStores
import OrderedCollections

/// Gives a dropped duplicate the result of the task that ran.
///
/// The duplicate is called a *follower*, and the task that it follows is its *original*. The store lists the followers
/// of each original, and they get a copy of its final state when it ends.
final class DuplicateResults: WorkerComponent {
    /// The final state that followers get a copy of.
    enum FinalState: Sendable {
        case document(ResultDocument)
        /// The state of a Python task, in the app's backend.
        case python(task: String, id: String, succeeded: Bool)

        var succeeded: Bool {
            switch self {
            case .document(let document): document.status == .success
            case .python(_, _, let succeeded): succeeded
            }
        }

        var id: String {
            switch self {
            case .document(let document): document.taskID
            case .python(_, let id, _): id
            }
        }

        /// - Parameter document: The task's state, or nil if it has no result. Its followers then end as REVOKED, with
        ///   the reason.
        init(of id: String, _ known: KnownTask?, _ document: ResultDocument? = nil, succeeded: Bool = false) {
            if let known, known.rules.isPython {
                self = .python(task: known.task.name, id: id, succeeded: succeeded)
            } else {
                let exception = ExceptionRecord.taskRevoked("duplicate of task \(id), whose result is unavailable")
                self = .document(
                    document ?? ResultDocument(taskID: id, status: .revoked, result: JSONWriter.bytes(exception.value))
                )
            }
        }
    }

    /// An original whose stored state may be that of an earlier run is not checked for this long.
    private static let outdatedStateDelay = Duration.seconds(3600)
    /// How long the members of a burst are remembered, beyond twice the burst's wait.
    private static let burstRetentionMargin = Duration.seconds(3600)
    /// The shortest and the longest time until a duplicate checks again for a result that is about to be stored.
    private static let resultPollDelays = Duration.milliseconds(20)...Duration.seconds(1)

    let context: WorkerContext
    private let flow: FlowState
    private let results: (any ResultStore)?
    private let python: (any PythonHost)?

    init(_ context: WorkerContext, _ flow: FlowState, python: (any PythonHost)?) {
        self.context = context
        self.flow = flow
        self.python = python
        results = context.celery.resultStore
    }

    // MARK: Dropping a duplicate

    /// Drops a run as a follower of `original`, or gives it the result at once if the original has ended.
    ///
    /// - Parameters:
    ///   - ignoringResult: Whether the original has `ignore_result`.
    ///   - mayRun: Whether the duplicate runs if the original has ended without a result.
    /// - Returns: Nil if the duplicate should run after all.
    func follow(_ original: String, ignoringResult: Bool, with run: TaskRun, mayRun: Bool) async throws -> Verdict? {
        guard original != run.message.id else { return dropped(run, for: original) }
        switch try await add(follower(run), to: original, under: run.holds?.rules) {
        case (let root, .added):
            // With `ignore_result`, only a Python task has no result to share.
            let isSilent = ignoringResult && root == original && run.known.rules.isPython
            try await watch(root, isSilent: isSilent, for: run)
            await celery.noteDelegation(of: run.message)
            try await reply(to: run, droppedFor: root)
            return dropped(run, for: root)
        case (let root, .ended(let end)): return try await copyResult(of: root, endedAs: end, to: run, mayRun: mayRun)
        case (_, .forwarded): return nil
        }
    }

    /// Adds a follower to the task at the end of a chain of followers, and returns that task's ID. The result is
    /// `forwarded` only if the chain leads back to the follower.
    private func add(
        _ follower: Follower,
        to original: String,
        under rules: FlowRules?
    ) async throws -> (root: String, following: Following) {
        var target = original
        var seen = Set([follower.id])
        while seen.insert(target).inserted, let store = flow.store {
            let following = try await store.follow(target, follower, for: Self.retention(under: rules))
            guard case .forwarded(let next) = following else { return (target, following) }
            target = next
        }
        return (target, .forwarded(to: target))
    }

    /// Lists the original for `DuplicateResultPoller`, because a worker that is not Chard's may end it.
    private func watch(_ id: String, isSilent: Bool, for run: TaskRun) async throws {
        // Under an ID that is used again, a final state may be that of an earlier run.
        var mayBeOutdated = false
        if !TaskID.isUnique(id) { mayBeOutdated = try await stored(id, run.known) != nil }
        try await flow.store?.watchOriginal(
            FollowedTask(task: run.message.task, id: id),
            in: run.delivery.lane.queue.name,
            after: mayBeOutdated ? Self.outdatedStateDelay : HoldLimits.lease,
            isSilent: isSilent
        )
    }

    /// How long the store remembers followers and ended tasks. The members of a burst come back long after its end,
    /// while the duplicate of a unique task has seen the claim a moment ago.
    static func retention(under rules: FlowRules?) -> Duration {
        guard let debounce = rules?.debounce else { return HoldLimits.lease * 3 }
        return debounce.wait * 2 + burstRetentionMargin
    }

    /// Gives a run the result of an original that has ended. Returns nil if the duplicate should run after all.
    func copyResult(
        of original: String,
        endedAs end: FollowedEnd,
        to run: TaskRun,
        mayRun: Bool
    ) async throws -> Verdict? {
        // An ID may be used again, so a state that contradicts `end` is that of an earlier run.
        if let finalState = try await stored(original, run.known), finalState.succeeded == end.succeeded {
            return try await drop(run, with: finalState)
        }

        if !run.ignoresResult {
            // The result is stored shortly after the end.
            if end.age < HoldLimits.lease {
                let delay = min(max(end.age, Self.resultPollDelays.lowerBound), Self.resultPollDelays.upperBound)
                return .wait(.here(delay))
            }
            if mayRun { return nil }
        }
        return try await drop(run, with: FinalState(of: original, run.known))
    }

    /// Drops a run, and gives it and its own followers a final state.
    func drop(_ run: TaskRun, with finalState: FinalState) async throws -> Verdict {
        let id = run.message.id
        let rules = run.holds?.rules
        guard finalState.id != id else { return dropped(run, for: id) }
        // Only the member of a burst can have followers before it has a claim.
        if rules?.debounce != nil {
            try await flow.store?.close(id, succeeded: finalState.succeeded, for: Self.retention(under: rules))
        }
        try await notify([follower(run).text], with: finalState)
        try await reply(to: run, droppedFor: finalState.id)
        return dropped(run, for: finalState.id)
    }

    /// Sends REVOKED to a duplicate's caller if that gets its states as messages, as with `rpc://`. The original's
    /// result then goes only to its own caller, so there is none to copy.
    private func reply(to run: TaskRun, droppedFor original: String) async throws {
        guard !run.ignoresResult else { return }
        if run.known.rules.isPython {
            guard let python, !python.sharesBackend else { return }
            let message = PythonMessage(run.delivery, run.message)
            _ = try await python.request("notify_duplicate", ["original": .string(original)], about: message)
        } else if case .document(var document) = FinalState(of: original, run.known) {
            document.taskID = run.message.id
            try await RPCResults(celery, context.configuration.resultBackend).store(document, for: run.message)
        }
    }

    private func follower(_ run: TaskRun) -> Follower { Follower(id: run.message.id, wantsResult: !run.ignoresResult) }

    private func dropped(_ run: TaskRun, for original: String) -> Verdict {
        let text = "Task \(run.message.label) is not run: it is a duplicate of \(original)"
        return .refuse(Admission.Refusal(reason: nil, sender: nil, text: text, message: run.message, revoked: .revoked))
    }

    // MARK: Reading results

    /// The final state of a task, or nil if none is stored. An unreadable state counts as none, so that it does not fail
    /// the task's duplicates.
    func stored(_ id: String, _ known: KnownTask?) async throws -> FinalState? {
        try await unlessFinal { try await readFinalState(of: id, known) }
    }

    private func readFinalState(of id: String, _ known: KnownTask?) async throws -> FinalState? {
        if let task = known?.task.python, let python {
            let state = try await python.finalState(of: id, task: task.name)
            return state.map { .python(task: task.name, id: id, succeeded: $0 == .success) }
        }
        guard let meta = try await results?.meta(of: id), meta.status.isReady else { return nil }
        var document = ResultDocument(taskID: id, status: meta.status, result: JSONWriter.bytes(meta.result))
        document.traceback = meta.traceback
        return .document(document)
    }

    /// Whether a redelivered message has itself succeeded before, so that it will be discarded.
    func hasSucceeded(repeat run: TaskRun) async throws -> Bool {
        guard run.isRepeat, TaskID.isUnique(run.message.id) else { return false }
        if !run.message.isResent {
            guard let results, try await results.hasReceipt(of: run.identity) else { return false }
        }
        return try await hasStoredSuccess(run.message.id, of: run.known)
    }

    func hasStoredSuccess(_ id: String, of task: KnownTask) async throws -> Bool {
        guard let finalState = try await stored(id, task) else { return false }
        return finalState.succeeded
    }

    // MARK: Notifying followers

    /// Gives the followers of a task that has ended its result, and lets no later ones be added.
    func close(_ id: String, with finalState: FinalState, _ rules: FlowRules?) async throws {
        try await flow.store?.close(id, succeeded: finalState.succeeded, for: Self.retention(under: rules))
        var seen = Set([id])
        try await notifyFollowers(of: id, with: finalState, seen: &seen)
    }

    /// Gives the followers of a task its result. Unlike `close`, it still lets later followers be added.
    func notifyFollowers(with finalState: FinalState) async throws {
        var seen = Set([finalState.id])
        try await notifyFollowers(of: finalState.id, with: finalState, seen: &seen)
    }

    /// Passes the followers of a task that will not run to another task.
    func handOver(from run: TaskRun, to successor: String) async throws {
        let id = run.message.id
        let known = run.known
        guard let store = flow.store, successor != id else { return }

        while case let followers = try await store.followers(of: id), !followers.isEmpty {
            var watched: String?
            for text in followers {
                let (root, following) = try await add(Follower(text: text), to: successor, under: run.holds?.rules)
                // If the successor was dropped for this task or for the follower, they share this task's final state.
                if case .forwarded = following { return }
                if root == id { return }
                if case .ended = following {
                    try await notify([text], with: try await stored(root, known) ?? FinalState(of: root, known))
                } else if root != watched {
                    try await watch(root, isSilent: false, for: run)
                    watched = root
                }
            }
            guard try await store.answered(followers, of: id) else { return }
        }
    }

    private func notify(_ followers: [String], with finalState: FinalState) async throws {
        var seen = Set([finalState.id])
        try await notify(followers, with: finalState, seen: &seen)
    }

    /// Copies a final state to followers, and to their followers in turn.
    ///
    /// - Parameter seen: The tasks that have the state already. Redeliveries can make two tasks follow each other.
    private func notify(_ followers: [String], with finalState: FinalState, seen: inout Set<String>) async throws {
        for follower in followers.map(Follower.init(text:)) {
            let id = follower.id
            guard seen.insert(id).inserted else { continue }
            if follower.wantsResult {
                switch finalState {
                case .document(var copy):
                    copy.taskID = id
                    copy.runBegan = nil
                    try await results?.store(copy)
                case .python(let task, let source, _): try await python?.copyResult(of: task, from: source, to: id)
                }
            }
            try await notifyFollowers(of: id, with: finalState, seen: &seen)
        }
    }

    private func notifyFollowers(of id: String, with finalState: FinalState, seen: inout Set<String>) async throws {
        guard let store = flow.store else { return }
        while case let followers = try await store.followers(of: id), !followers.isEmpty {
            try await notify(followers, with: finalState, seen: &seen)
            guard try await store.answered(followers, of: id) else { return }
        }
    }
}
