import CeleryProtocol

/// Lets whoever sent a task that was dropped have the result of the one that counts.
final class Followers: WorkerPart {
    let site: WorkerSite
    private let gate: FlowGate
    private let runners: RunnerPool
    private let repeater: Repeater
    private let documents: ResultDocuments
    private let results: RedisResults?
    private let python: PythonHelper?

    /// The final state that followers get a copy of.
    enum Ending {
        case document(ResultDocument)
        /// The state of a Python task, in the app's backend.
        case python(task: String, id: String)
    }

    init(_ site: WorkerSite, _ gate: FlowGate, _ runners: RunnerPool, _ repeater: Repeater, python: PythonHelper?) {
        self.python = python
        self.site = site
        self.gate = gate
        self.runners = runners
        self.repeater = repeater
        documents = ResultDocuments(site: site)
        results = site.celery.results
    }

    /// The end of a run on whose result others may wait. False when the message went back to the broker meanwhile.
    func share(_ hold: FlowHold, _ run: TaskRun, _ outcome: Outcome, _ plan: SettlementPlan) async -> Bool {
        guard let store = gate.store, hold.isShared else { return true }
        if let delay = outcome.retryDelay {
            // It waits again, and is the same.
            if let key = hold.claim { _ = try? await store.claim(key, for: run.message.id, hold.claimTime + delay) }
            return true
        }
        switch outcome {
        case .interrupted, .cancelled: return true
        default: if plan.answer == .requeue { return true }
        }
        let ending = ending(of: run.message, run.known, documents.document(plan, run))
        return await runners.uncancelled {
            await self.repeater.untilDone(
                run.delivery,
                plan.answer == .none,
                "sharing the result of \(run.message.label)"
            ) {
                try await self.settleFollowers(of: run.message.id, ending, claim: hold.claim, store)
            }
        }
    }

    /// The same for a message that is turned away.
    func share(_ refusal: Admission.Refusal, _ delivery: Delivery, _ document: ResultDocument?) async {
        guard let store = gate.store, let message = refusal.message, refusal.sender != nil,
            let known = delivery.lane.tasks[message.task], gate.concerns(known)
        else { return }
        let rules = gate.book.rules(of: message.task, known.rules.flow)
        guard rules.unique != nil || rules.debounce != nil else { return }
        let ending = ending(of: message, known, document)
        _ = await repeater.untilDone(delivery, false, "sharing the end of \(message.label)") {
            let arguments = try await self.arguments(of: message, delivery, known)
            let claim = rules.unique.map { $0.text(message.task, arguments()) }
            try await self.settleFollowers(of: message.id, ending, claim: claim, store)
        }
    }

    /// Reads the arguments that decide which tasks are equal. Those of a Swift task are parsed only when needed.
    func arguments(
        of message: TaskMessage,
        _ delivery: Delivery,
        _ known: KnownTask
    ) async throws -> () -> FlowArguments {
        guard let task = known.task.python, let python else {
            return { FlowArguments(message, parameters: known.task.parameterNames) }
        }
        let arguments = try await python.flowArguments(delivery, message, task)
        return { arguments }
    }

    private func ending(of message: TaskMessage, _ known: KnownTask, _ document: ResultDocument?) -> Ending? {
        known.rules.isPython ? .python(task: message.task, id: message.id) : document.map(Ending.document)
    }

    /// The stored final state of a task; nil if it has not ended.
    func ending(of id: String, _ known: KnownTask?) async throws -> Ending? {
        if let task = known?.task.python, let python {
            return try await python.hasEnded(id, task: task.name) ? .python(task: task.name, id: id) : nil
        }
        guard let meta = try await results?.meta(of: id), meta.status.isReady else { return nil }
        var document = ResultDocument(taskID: id, status: meta.status, result: JSONWriter.bytes(meta.result))
        document.traceback = meta.traceback
        return .document(document)
    }

    private func settleFollowers(
        of id: String,
        _ ending: Ending?,
        claim: String?,
        _ store: FlowStore
    ) async throws {
        if let ending { try await answerFollowers(of: id, ending, store) }
        if let claim { try await store.unclaim(claim, of: id) }
        // Who came before the claim was gone.
        if let ending { try await answerFollowers(of: id, ending, store) }
    }

    func answerFollowers(of id: String, _ ending: Ending, _ store: FlowStore) async throws {
        while case let followers = try await store.followers(of: id), !followers.isEmpty {
            for follower in followers {
                switch ending {
                case .document(var copy):
                    (copy.taskID, copy.runBegan) = (follower, nil)
                    try await results?.store(copy)
                case .python(let task, let source): try await python?.copyResult(of: task, from: source, to: follower)
                }
                // Who waited for it waits for this one now.
                try await answerFollowers(of: follower, ending, store)
            }
            guard try await store.answered(followers, of: id) else { return }
        }
    }
}
