import CeleryProtocol

/// Tasks of which one of several equal ones is enough, as their sender sees it.
extension Celery {
    /// Sends those of which no equal one waits or runs; for the others there is the id of that one.
    ///
    /// Without Redis all are sent, and the worker that gets an equal one drops it.
    func sendUnique(
        _ drafts: [TaskMessage.Draft],
        to queues: [String],
        _ send: ([TaskMessage.Draft], [String]) async throws -> Void
    ) async throws -> [String] {
        guard let store = flowStore else {
            try await send(drafts, queues)
            return drafts.map(\.id)
        }
        var ids = drafts.map(\.id)
        var claims: [(key: String, id: String)] = []
        for (index, draft) in drafts.enumerated() {
            guard let (key, rule) = claim(of: draft) else { continue }
            let wait = draft.eta.map { Duration.microseconds(max(0, $0.microsecondsSince1970 - now)) } ?? .zero
            guard let first = try? await store.claim(key, for: draft.id, rule.time + wait) else { continue }
            ids[index] = first
            if first == draft.id { claims.append((key, first)) }
        }
        let new = drafts.indices.filter { ids[$0] == drafts[$0].id }
        do {
            if !new.isEmpty { try await send(new.map { drafts[$0] }, new.map { queues[$0] }) }
        } catch {
            for claim in claims { try? await store.unclaim(claim.key, of: claim.id) }
            throw error
        }
        return ids
    }

    /// Whether any task is unique, so that senders of others ask nobody.
    var hasUniqueTasks: Bool { configuration.catalogue.hasUniqueTasks || registry.hasUniqueTasks }

    /// Nil for a task that others may equal, and where only its worker knows the names of its arguments.
    private func claim(of draft: TaskMessage.Draft) -> (key: String, rule: Uniqueness)? {
        let task = registry[draft.task]
        let settings = configuration.catalogue.settings(forTask: draft.task)?.flow
        guard let rule = FlowRules(task?.options ?? TaskOptions(), settings).unique, draft.retries == 0,
            case .values(let args, let kwargs) = draft.arguments,
            args.isEmpty || !(task?.parameterNames.isEmpty ?? true)
        else { return nil }
        return (
            rule.text(draft.task, FlowArguments(args: args, kwargs: kwargs, parameters: task?.parameterNames ?? [])),
            rule
        )
    }
}
