import CeleryProtocol
import OrderedCollections

/// Unique tasks at their producer, which saves sending a duplicate. In doubt it sends, and the worker decides.
extension Celery {
    /// - Returns: For each task its own id, or that of the duplicate that is already waiting or running.
    func sendUnique(
        _ drafts: [TaskMessage.Draft],
        to queues: [String],
        _ send: ([TaskMessage.Draft], [String]) async throws -> Void
    ) async throws -> [String] {
        var drafts = drafts
        var ids = drafts.map(\.id)
        // The claims that this call has taken, with the ID of their task.
        var claims: [String: String] = [:]
        var new: [Int] = []
        var overrides: FlowOverrides?
        let store = holdStore

        for index in drafts.indices {
            if let store, let (key, rule) = claim(of: drafts[index]) {
                let draft = drafts[index]
                var holder = claims[key]
                if holder == nil { holder = try? await self.holder(of: key, rule, draft, queues[index], store) }
                if let holder {
                    if overrides == nil { overrides = (try? await store.entries()).map { FlowOverrides($0) } }
                    // A rule that was set at run time may say that these are no duplicates.
                    if overrides?.rules(of: draft.task, FlowRules(TaskOptions(unique: rule), nil)).unique == rule {
                        ids[index] = holder
                        continue
                    }
                } else {
                    claims[key] = draft.id
                    drafts[index].headers[Claim.header] = .string(key)
                }
            }
            new.append(index)
        }

        do {
            if !new.isEmpty { try await send(new.map { drafts[$0] }, new.map { queues[$0] }) }
        } catch {
            // A claim that stays is found to be dead when its queue is empty.
            for (key, id) in claims { try? await store?.releaseWaitingClaim(key, of: id) }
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

    /// Takes the claim, or returns the id of its holder.
    private func holder(
        of key: String,
        _ rule: Uniqueness,
        _ draft: TaskMessage.Draft,
        _ queue: String,
        _ store: any HoldStore
    ) async throws -> String? {
        func until(_ time: Timestamp) -> Duration { .microseconds(max(0, time.microsecondsSince1970 - now)) }
        let delay = draft.eta.map(until) ?? .zero
        // A message with a countdown is in its queue too, until a worker delays it.
        var own = Claim.waiting(draft.id, in: queue)
        own.ignoresResult = draft.ignoreResult ?? directory[draft.task]?.options.ignoreResult ?? false
        let time = min(rule.time + delay, draft.expires.map(until) ?? rule.time + delay)

        var expected: Claim?
        while case .found(let found) = try await store.swapClaim(
            key,
            from: expected,
            to: own,
            lifetime: time,
            listedFor: time
        ) {
            if let found, try await isHeld(found, under: rule) {
                // Its state is not this task's, so a worker lets this one wait.
                if found.isStopping, rule.stage == .running { return nil }
                // Only a worker can give a caller the result of a task that stores none.
                return found.ignoresResult && !own.ignoresResult ? nil : found.id
            }
            // The worker that gets this message reports that the period's result has expired.
            if let found, found.standing(under: rule) == .heldIfStored { return nil }
            expected = found
        }
        return nil
    }

    /// Whether the claim's task has a final state.
    func hasEnded(_ claim: Claim) async throws -> Bool {
        try await resultStore?.meta(of: claim.id)?.status.isReady == true
    }

    private func isHeld(_ claim: Claim, under rule: Uniqueness) async throws -> Bool {
        switch claim.standing(under: rule) {
        case .free: return false
        case .held: return true
        case .heldIfStored: return claim.ignoresResult ? true : try await hasEnded(claim)
        case .heldIfUnfinished: return try await !hasEnded(claim)
        case .heldIfQueued:
            if try await hasEnded(claim) { return false }
            return try await publisher.status(of: claim.queue)?.messages ?? 0 > 0
        }
    }

    /// The key and the rule of a unique task. Nil for other tasks, and for retries and steps of workflows.
    private func claim(of draft: TaskMessage.Draft) -> (key: String, rule: Uniqueness)? {
        let task = directory[draft.task]
        let settings = configuration.catalogue.settings(forTask: draft.task)?.flow
        guard let rule = FlowRules(task?.options ?? TaskOptions(), settings).unique, draft.retries == 0,
            draft.headers[FlowArguments.stepHeader] == nil,
            case .values(let args, let kwargs) = draft.arguments
        else { return nil }
        var arguments = FlowArguments(args: args, kwargs: kwargs, parameters: task?.parameterNames ?? [])
            .adding(defaults: task?.defaults ?? [:])
        arguments.readHeaders(configuration.catalogue) { draft.headers[$0] }
        return rule.claimKey(draft.task, arguments).map {
            (configuration.encryption.keys?.hiding(claim: $0) ?? $0, rule)
        }
    }
}
