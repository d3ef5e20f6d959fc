import CeleryProtocol
import ChardStores

/// Gives a dropped duplicate, called a follower, the result of the task that ran.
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

        /// - Parameter document: Nil if the task has no result. Its followers then end as REVOKED, with the reason.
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

    /// - Parameters:
    ///   - ignoringResult: Whether the original has `ignore_result`.
    ///   - mayRun: Whether the duplicate runs if the original has ended without a result. The verdict is nil then.
    func follow(_ original: String, ignoringResult: Bool, _ run: TaskRun, mayRun: Bool) async throws -> Verdict? {
        guard original != run.message.id else { return dropped(run, for: original) }
        switch try await join(original, follower(run), run.holds?.rules) {
        case (let root, .added):
            // Only a Python task has no result to share then.
            try await watch(root, isSilent: ignoringResult && root == original && run.known.rules.isPython, for: run)
            await celery.noteDelegation(of: run.message)
            return dropped(run, for: root)
        case (let root, .ended(let end)): return try await copy(root, end, to: run, mayRun: mayRun)
        case (_, .forwarded): return nil
        }
    }

    /// Follows the task at the end of a line of followers. That is `forwarded` only if it leads back to the follower.
    private func join(_ original: String, _ follower: Follower, _ rules: FlowRules?) async throws -> (String, Following)
    {
        var target = original
        var seen = Set([follower.id])
        while seen.insert(target).inserted, let store = flow.store {
            let following = try await store.follow(target, follower, for: Self.memory(rules))
            guard case .forwarded(let next) = following else { return (target, following) }
            target = next
        }
        return (target, .forwarded(to: target))
    }

    /// Lists the original for `DuplicateResultPoller`, because a worker that is not Chard's may end it.
    private func watch(_ id: String, isSilent: Bool, for run: TaskRun) async throws {
        // Under an ID that is used again, a final state may be that of an earlier run.
        let mayBeOutdated = TaskID.isUnique(id) ? false : try await stored(id, run.known) != nil
        try await flow.store?.watchOriginal(
            FollowedTask(task: run.message.task, id: id),
            in: run.delivery.lane.queue.name,
            after: mayBeOutdated ? .seconds(3600) : HoldLimits.lease,
            isSilent: isSilent
        )
    }

    /// The members of a burst come back long after its end, while a duplicate has seen the claim a moment ago.
    static func memory(_ rules: FlowRules?) -> Duration {
        rules?.debounce.map { $0.wait * 2 + .seconds(3600) } ?? HoldLimits.lease * 3
    }

    func copy(_ original: String, _ end: FollowedEnd, to run: TaskRun, mayRun: Bool) async throws -> Verdict? {
        // An id may be used again, so a state of the other kind is that of an earlier run.
        if let ending = try await stored(original, run.known), ending.succeeded == end.succeeded {
            return try await drop(run, with: ending)
        }
        if !run.ignoresResult {
            // The result is stored shortly after the end.
            if end.age < HoldLimits.lease { return .wait(.here(min(max(end.age, .milliseconds(20)), .seconds(1)))) }
            if mayRun { return nil }
        }
        return try await drop(run, with: FinalState(of: original, run.known))
    }

    func drop(_ run: TaskRun, with ending: FinalState) async throws -> Verdict {
        let id = run.message.id
        let rules = run.holds?.rules
        guard ending.id != id else { return dropped(run, for: id) }
        // Only the member of a burst is followed before it has a claim.
        if rules?.debounce != nil {
            try await flow.store?.close(id, succeeded: ending.succeeded, for: Self.memory(rules))
        }
        try await answer([follower(run).text], with: ending)
        return dropped(run, for: ending.id)
    }

    private func follower(_ run: TaskRun) -> Follower { Follower(id: run.message.id, wantsResult: !run.ignoresResult) }

    private func dropped(_ run: TaskRun, for original: String) -> Verdict {
        let text = "Task \(run.message.label) is not run: it is a duplicate of \(original)"
        return .refuse(Admission.Refusal(reason: nil, sender: nil, text: text, message: run.message, revoked: .revoked))
    }

    // MARK: Reading results

    /// Nil if no final state is stored.
    func stored(_ id: String, _ known: KnownTask?) async throws -> FinalState? {
        if let task = known?.task.python, let python {
            let state = try await python.finalState(of: id, task: task.name)
            return state.map { .python(task: task.name, id: id, succeeded: $0 == .success) }
        }
        guard let meta = try await results?.meta(of: id), meta.status.isReady else { return nil }
        var document = ResultDocument(taskID: id, status: meta.status, result: JSONWriter.bytes(meta.result))
        document.traceback = meta.traceback
        return .document(document)
    }

    /// Whether this very message has succeeded, so that it will be discarded.
    func hasSucceeded(repeat run: TaskRun) async throws -> Bool {
        guard run.isRepeat, TaskID.isUnique(run.message.id) else { return false }
        if !run.message.isResent, try await results?.hasReceipt(of: run.identity) != true { return false }
        return try await stored(run.message.id, run.known)?.succeeded == true
    }

    // MARK: Notifying followers

    /// A task has ended: its followers get the result, and later ones are not added.
    func close(_ id: String, with ending: FinalState, _ rules: FlowRules?) async throws {
        try await flow.store?.close(id, succeeded: ending.succeeded, for: Self.memory(rules))
        var seen = Set([id])
        try await answerFollowers(of: id, ending, &seen)
    }

    /// Unlike `close`, it still lets later followers be added.
    func answerFollowers(with ending: FinalState) async throws {
        var seen = Set([ending.id])
        try await answerFollowers(of: ending.id, ending, &seen)
    }

    /// The followers of a task that will not run follow another one.
    func handOver(from run: TaskRun, to heir: String) async throws {
        let id = run.message.id
        let known = run.known
        guard let store = flow.store, heir != id else { return }
        while case let followers = try await store.followers(of: id), !followers.isEmpty {
            var watched: String?
            for text in followers {
                let (root, following) = try await join(heir, Follower(text: text), run.holds?.rules)
                // If the heir was dropped for this task or for the follower, they share this task's end.
                if case .forwarded = following { return }
                if root == id { return }
                if case .ended = following {
                    try await answer([text], with: try await stored(root, known) ?? FinalState(of: root, known))
                } else if root != watched {
                    try await watch(root, isSilent: false, for: run)
                    watched = root
                }
            }
            guard try await store.answered(followers, of: id) else { return }
        }
    }

    private func answer(_ followers: [String], with ending: FinalState) async throws {
        var seen = Set([ending.id])
        try await answer(followers, ending, &seen)
    }

    /// - Parameter seen: Redeliveries can make two tasks follow each other.
    private func answer(_ followers: [String], _ ending: FinalState, _ seen: inout Set<String>) async throws {
        for follower in followers.map(Follower.init(text:)) {
            let id = follower.id
            guard seen.insert(id).inserted else { continue }
            if follower.wantsResult {
                switch ending {
                case .document(var copy):
                    copy.taskID = id
                    copy.runBegan = nil
                    try await results?.store(copy)
                case .python(let task, let source, _): try await python?.copyResult(of: task, from: source, to: id)
                }
            }
            try await answerFollowers(of: id, ending, &seen)
        }
    }

    private func answerFollowers(of id: String, _ ending: FinalState, _ seen: inout Set<String>) async throws {
        guard let store = flow.store else { return }
        while case let followers = try await store.followers(of: id), !followers.isEmpty {
            try await answer(followers, ending, &seen)
            guard try await store.answered(followers, of: id) else { return }
        }
    }
}
