import CeleryProtocol
import OrderedCollections

/// Unique tasks at their producer, which saves sending a duplicate. In doubt it sends, and the worker decides.
extension Celery {
    /// The claim that a unique task needs.
    private struct ClaimRequest {
        let key: String
        let rule: Uniqueness
    }

    /// What a producer does with a unique task.
    private enum ClaimOutcome {
        /// The task is sent. Either it has the claim now, or a worker must decide.
        case send
        /// The task is a duplicate of the one with this ID.
        case duplicate(of: String)
    }

    /// Sends the tasks that are not duplicates.
    ///
    /// - Returns: For each task its own id, or that of the duplicate that is already waiting or running.
    func sendUnique(
        _ drafts: [TaskMessage.Draft],
        to queues: [String],
        _ send: ([TaskMessage.Draft], [String]) async throws -> Void
    ) async throws -> [String] {
        var drafts = drafts
        var ids = drafts.map(\.id)
        // The claims that this call has taken, with the ID of their task.
        var ownClaims: [String: String] = [:]
        var indicesToSend: [Int] = []
        var overrides: FlowOverrides?
        let store = holdStore

        for index in drafts.indices {
            let draft = drafts[index]
            guard let store, let request = claimRequest(for: draft) else {
                indicesToSend.append(index)
                continue
            }

            let outcome: ClaimOutcome
            if let holder = ownClaims[request.key] {
                outcome = .duplicate(of: holder)
            } else {
                outcome = (try? await takeClaim(request, for: draft, queue: queues[index], in: store)) ?? .send
            }

            switch outcome {
            case .send:
                ownClaims[request.key] = draft.id
                drafts[index].headers[Claim.header] = .string(request.key)
                indicesToSend.append(index)
            case .duplicate(let holder):
                // A rule that was set at run time may say that these are no duplicates.
                if overrides == nil { overrides = try? await FlowOverrides(store.entries()) }
                if let overrides, overrides.keeps(request.rule, of: draft.task) {
                    ids[index] = holder
                } else {
                    indicesToSend.append(index)
                }
            }
        }

        guard !indicesToSend.isEmpty else { return ids }
        do {
            try await send(indicesToSend.map { drafts[$0] }, indicesToSend.map { queues[$0] })
        } catch {
            // A claim that stays is found to be dead when its queue is empty.
            for (key, id) in ownClaims { try? await store?.releaseWaitingClaim(key, of: id) }
            throw error
        }
        return ids
    }

    /// Lets this producer recognize the duplicates of the Python app's tasks.
    ///
    /// That needs their results, which show that a Celery worker has ended an original.
    package func learnPythonTasks() {
        guard let python = configuration.python, python.sharesBackend else { return }
        for task in python.tasks {
            directory.add(task.name, options: task.options, parameterNames: task.parameters, defaults: task.defaults)
        }
    }

    /// Whether any task is unique, so that the producers of others make no requests.
    var hasUniqueTasks: Bool { configuration.catalogue.hasUniqueTasks || directory.hasUniqueTasks }

    /// Takes the claim, unless another task holds it.
    private func takeClaim(
        _ request: ClaimRequest,
        for draft: TaskMessage.Draft,
        queue: String,
        in store: any HoldStore
    ) async throws -> ClaimOutcome {
        let rule = request.rule
        let time = claimLifetime(of: draft, under: rule)
        // A message with a countdown is in its queue too, until a worker delays it.
        var own = Claim.waiting(draft.id, in: queue)
        own.ignoresResult = draft.ignoreResult ?? directory[draft.task]?.options.ignoreResult ?? false

        var expected: Claim?
        while true {
            let swap = try await store.swapClaim(request.key, from: expected, to: own, lifetime: time, listedFor: time)
            guard case .found(let stored) = swap else { return .send }
            if let stored, let outcome = try await outcome(for: own, against: stored, under: rule) { return outcome }
            expected = stored
        }
    }

    /// A claim lasts for the task's delay and the rule's time, or until the task expires.
    private func claimLifetime(of draft: TaskMessage.Draft, under rule: Uniqueness) -> Duration {
        func until(_ time: Timestamp) -> Duration { .microseconds(max(0, time.microsecondsSince1970 - now)) }
        let lifetime = rule.time + (draft.eta.map(until) ?? .zero)
        guard let expires = draft.expires else { return lifetime }
        return min(lifetime, until(expires))
    }

    /// Decides about a task that has found another claim. Returns nil if it may replace that claim.
    private func outcome(for own: Claim, against stored: Claim, under rule: Uniqueness) async throws -> ClaimOutcome? {
        guard try await isHeld(stored, under: rule) else {
            // The worker that gets this message reports that the period's result has expired.
            return stored.standing(under: rule) == .heldIfStored ? .send : nil
        }
        // The holder's state is not this task's, so a worker lets this one wait.
        if stored.isStopping, rule.stage == .running { return .send }
        // The holder may have died for good, which only a worker can wait to find out.
        if stored.isAcknowledgedEarly { return .send }
        // Only a worker can give a caller the result of a task that stores none.
        if stored.ignoresResult, !own.ignoresResult { return .send }
        return .duplicate(of: stored.id)
    }

    /// Whether the claim's task has a final state.
    func hasEnded(_ claim: Claim) async throws -> Bool {
        guard let meta = try await resultStore?.meta(of: claim.id) else { return false }
        return meta.status.isReady
    }

    private func isHeld(_ claim: Claim, under rule: Uniqueness) async throws -> Bool {
        switch claim.standing(under: rule) {
        case .free: return false
        case .held: return true
        case .heldIfStored: return claim.ignoresResult ? true : try await hasEnded(claim)
        case .heldIfUnfinished: return try await !hasEnded(claim)
        case .heldIfQueued:
            if try await hasEnded(claim) { return false }
            guard let status = try await publisher.status(of: claim.queue) else { return false }
            return status.messages > 0
        }
    }

    /// Returns nil if the task is not unique, or is a retry or a step of a workflow.
    private func claimRequest(for draft: TaskMessage.Draft) -> ClaimRequest? {
        let task = directory[draft.task]
        let settings = configuration.catalogue.settings(forTask: draft.task)?.flow
        guard let rule = FlowRules(task?.options ?? TaskOptions(), settings).unique else { return nil }
        guard draft.retries == 0, draft.headers[FlowArguments.stepHeader] == nil else { return nil }
        guard case .values(let args, let kwargs) = draft.arguments else { return nil }

        var arguments = FlowArguments(args: args, kwargs: kwargs, parameters: task?.parameterNames ?? [])
            .adding(defaults: task?.defaults ?? [:])
        arguments.readHeaders(configuration.catalogue) { draft.headers[$0] }
        guard let key = rule.claimKey(draft.task, arguments) else { return nil }
        return ClaimRequest(key: configuration.encryption.keys?.hiding(claim: key) ?? key, rule: rule)
    }
}

extension FlowOverrides {
    /// Whether the runtime rules leave a task's uniqueness as it is.
    fileprivate func keeps(_ rule: Uniqueness, of task: String) -> Bool {
        rules(of: task, FlowRules(TaskOptions(unique: rule), nil)).unique == rule
    }
}
