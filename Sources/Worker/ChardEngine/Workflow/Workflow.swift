import CeleryProtocol
import ChardStores
import Logging
import OrderedCollections
import Synchronization

/// Carries out what a task's end means for others: what its success causes, and what its workflow learns of it.
struct Workflow: WorkerComponent {
    /// Errbacks that run here are tasks, too.
    let services: TaskServices

    var context: WorkerContext { services.context }
    var results: (any ResultStore)? { services.results }
    private var retrier: Retrier { services.retrier }

    /// A planner for what a run publishes: ids that are the same when the run is repeated, and the run as the parent.
    func canvas(for message: TaskMessage) -> Canvas {
        let ids = Mutex(ChildIDs(of: message))
        return Canvas(parentID: message.id, rootID: message.rootID ?? message.id) { ids.withLock { $0.next() } }
    }

    /// The outcome, and what it makes the worker publish; a signature that cannot be applied is a failure of the task,
    /// as in Celery.
    func withLinks(_ outcome: Outcome, _ run: TaskRun) -> (Outcome, [CanvasPlan]) {
        do {
            switch outcome {
            case .succeeded(let json) where run.message.body.hasEmbed:
                let embed = try run.message.body.embed
                guard !embed.callbacks.isEmpty || !embed.chain.isEmpty else { return (outcome, []) }
                var canvas = canvas(for: run.message)
                let result = try JSONParser.parse(json)
                let plans = try SuccessLinks.plans(embed, result: result, canvas: &canvas)
                try ensureChordsAllowed(plans)
                run.state.withLock { $0.children += plans.flatMap(\.children).map(\.celeryValue) }
                return (outcome, plans)
            case .replaced(let signature):
                var canvas = canvas(for: run.message)
                // The caller still waits for its reply.
                if services.rpc != nil { canvas.replyTo = run.message.replyTo }
                let task = try ReplacedTask(run.message)
                let plan = try canvas.replacement(of: task, with: signature)
                try ensureChordsAllowed([plan])
                return (outcome, [plan])
            default:
                return (outcome, [])
            }
        } catch {
            let exception = UnsendableSignature(error).exception
            return (.failed(exception, traceback: exception.traceback(of: run)), [])
        }
    }

    /// What became of publishing what a run causes.
    enum Publishing {
        case confirmed
        /// The delivery went back to the broker before that.
        case givenBack
        case impossible(ExceptionRecord)
    }

    /// Publishes what a run causes, again and again until it is confirmed.
    func publish(_ plans: [CanvasPlan], of run: TaskRun) async -> Publishing {
        // The last plan is the rest of the chain or a replacement, unless there are only callbacks.
        let continuesWorkflow = (try? run.message.body.embed).map { !$0.chain.isEmpty || $0.callbacks.isEmpty } ?? true
        let tokens = await services.resources.tokens.tokens(causedBy: run)
        let cause = MessageInHand(delivery: run.delivery, message: run.message)
        let end = await retrier.attempt(
            run.delivery,
            run.known.rules.delivery == .atMostOnce,
            "publishing the follow-up tasks of \(run.message.label)",
            publishes: true
        ) { isRepeat in
            let (mayRepeat, tokens) = (run.mayRepeat || isRepeat, isRepeat ? tokens.repeated : tokens)
            for (index, plan) in plans.enumerated() {
                let isStep = continuesWorkflow && index == plans.count - 1
                let own = tokens.part("\(index)")
                try await carryOut(plan, mayRepeat: mayRepeat, tokens: own, for: cause, isStep: isStep)
            }
        }
        switch end {
        case .done: return .confirmed
        case .requeued: return .givenBack
        case .failed(let error):
            return .impossible((error as? UnsendableSignature ?? UnsendableSignature(error)).exception)
        }
    }

    /// Stores the end of a task that others wait for, and tells them: its chord, the rest of its chain, its errbacks.
    ///
    /// Returns when all of it is done; false when the delivery went back to the broker before that.
    func tell(
        _ report: WorkflowReport,
        of cause: MessageInHand,
        document: ResultDocument?,
        isOnlyCopy: Bool = false
    ) async -> Bool {
        let message = cause.message
        guard let embed = try? message.body.embed else { return true }
        let operation = "updating the workflow of \(message.label)"
        return await retrier.untilDone(cause.delivery, isOnlyCopy, operation, publishes: true) { isRepeat in
            var cause = cause
            if isRepeat { (cause.isRepeat, cause.tokens) = (true, cause.tokens.repeated) }
            if let document { try await services.backend?.store(document, for: message) }
            if let membership = ChordMembership(message, embed) { try await join(membership, report, cause) }
            guard let exception = report.exception else { return }
            try await fail(embed.chain, report, cause)
            try await callErrbacks(
                embed.errbacks,
                of: FailedTask(message),
                exception,
                report.traceback,
                cause: cause,
                ids: ChildIDs(ofErrbacks: message.id, retries: message.retries)
            )
        }
    }

    /// Stores the failure for the tasks of a chain that will not run, and counts them in the chords they are part of.
    func fail(_ chain: [Signature], _ report: WorkflowReport, _ cause: MessageInHand) async throws {
        for task in FailedChain.tasks(chain) {
            let membership = ChordMembership(task)
            var hasFailed = false
            if let membership, let stored = try await unlessFinal({ try await results?.meta(of: membership.taskID) }) {
                hasFailed = stored.status == .failure || stored.status == .revoked
            }
            for unsent in [task] + FailedChain.members(of: task) { try await store(report, for: unsent) }
            if let membership, !hasFailed { try await join(membership, report, cause) }
        }
    }

    /// Stores a failure as the state of a task that will not be sent, or sends it to the task's caller.
    private func store(_ report: WorkflowReport, for task: Signature) async throws {
        guard let id = task.options["task_id"]?.stringValue else { return }
        let document = ResultDocument(
            taskID: id,
            status: report.state,
            result: report.result,
            traceback: report.traceback,
            groupID: task.options["group_id"]?.stringValue,
            parentID: task.options["parent_id"]?.stringValue
        )
        try await results?.store(document)
        try await services.rpc?.send(document, to: task.options["reply_to"]?.stringValue, correlationID: id)
    }

    /// Publishes a plan.
    ///
    /// - Parameter isStep: Whether a workflow waits for its tasks, so that they must not be dropped as duplicates.
    /// - Throws: `UnsendableSignature` for what cannot be sent: at once where that is final, such as an exchange that does not
    ///   exist, and when the broker has refused it for some seconds. What may be over in a moment is thrown at once, to be tried
    ///   again.
    func carryOut(
        _ plan: CanvasPlan,
        mayRepeat: Bool = true,
        tokens: SendTokens,
        for cause: MessageInHand,
        isStep: Bool = false
    ) async throws {
        var (mayRepeat, tokens) = (mayRepeat, tokens)
        var delay = Duration.milliseconds(200)
        while true {
            do throws(any Error) {
                return try await celery.carryOut(
                    plan,
                    mayRepeat: mayRepeat,
                    builtinsQueue: cause.delivery.lane.queue.name,
                    parentPriority: context.inheritedPriority(of: cause.delivery),
                    headers: isStep ? [FlowArguments.stepHeader: true] : [:],
                    owner: InheritedOwner(from: cause.message),
                    tokens: tokens
                )
            } catch let error as BrokerError
                where error.isRefusal && !services.broker.isDraining.load(ordering: .relaxed)
            {
                guard delay < .seconds(5), ErrorKind(error) != .final else { throw UnsendableSignature(error) }
                logger.warning("\(error); trying again in \(delay.secondsText) s")
            }
            (mayRepeat, tokens) = (true, tokens.repeated)
            try await clock.sleep(for: delay)
            delay *= 2
        }
    }

    /// A part of a chord that had succeeded when its worker died: the count, or the body that it was the last one for,
    /// may be missing. False when the message went back to the broker before that was seen to.
    func finishChord(_ run: TaskRun) async -> Bool {
        guard run.message.body.hasEmbed, let embed = try? run.message.body.embed,
            let membership = ChordMembership(run.message, embed)
        else { return true }
        let operation = "counting \(run.message.label) in its chord"
        return await retrier.untilDone(run.delivery, false, operation, publishes: true) {
            guard let meta = try await results?.meta(of: run.message.id) else { return }
            let report = WorkflowReport(state: .success, result: JSONWriter.bytes(meta.result))
            let cause = MessageInHand(delivery: run.delivery, message: run.message)
            try await join(membership, report, cause)
        }
    }

    /// Throws what Celery raises when a task is to begin a chord whose parts nobody can count.
    private func ensureChordsAllowed(_ plans: [CanvasPlan]) throws(ExceptionRecord) {
        if plans.contains(where: \.hasChord) { try services.rpc?.ensureChordsAllowed() }
    }
}
