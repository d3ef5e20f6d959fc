import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import ChardStores
import OrderedCollections

/// What a retry sends under a new ID: the task's own message, or else the name and arguments in its stored result.
struct TaskRepetition: Sendable {
    /// Of the task that is sent again.
    let id: String
    var name: String
    var shadow: String?
    /// Nil if its worker has reported none.
    var options: MessageOptions?
    /// A retry continues a task that did not succeed, and so skips the writes that it has made.
    let hasSucceeded: Bool
    var queue: String?
    /// Nil if the task is made from its stored result.
    let original: OriginalMessage?
    /// Nil if only the app can read the original's body.
    let arguments: (args: [CeleryValue], kwargs: CeleryMap)?
    /// The task's mark when the retry was planned.
    var mark: ResendMarks.Mark?

    /// The arguments never come from events, which have only a text for display.
    ///
    /// - Throws: `PageError.badRequest` with why it can't be sent again.
    init(
        _ task: TaskRecord,
        stored: ResultMeta?,
        original: OriginalMessage? = nil,
        moments: [TaskMoment] = []
    ) throws(PageError) {
        guard let name = original?.name ?? task.realName(moments, stored: stored) ?? task.name else {
            throw .badRequest("Cannot retry the task: no event contains its name.")
        }
        id = task.id
        hasSucceeded = task.state == "SUCCESS" || stored?.status == .success
        self.name = name
        shadow = task.name == name ? nil : task.name
        options = moments.last { $0.type == MessageOptions.eventType }?.text.map(MessageOptions.init(json:))
        self.original = original
        if let original {
            arguments = original.arguments
            return
        }

        guard let extended = stored?.extended, case .array(let args) = extended.args,
            case .map(let kwargs) = extended.kwargs
        else { throw .badRequest(Self.notStored) }
        // The parser puts U+FFFD where a text had half an emoji.
        if extended.args.holds("\u{FFFD}") || extended.kwargs.holds("\u{FFFD}") {
            throw .badRequest(
                "Cannot retry the task: an argument contains U+FFFD, which may have replaced a lost character."
            )
        }
        arguments = (args, kwargs)
    }

    private static let notStored =
        "Cannot retry the task: neither its message nor its arguments are stored. Requeue its dead letter if it has "
        + "one, or send it again from your application. A Chard worker keeps a task's message while its failure is "
        + "stored in Redis. To retry other tasks, turn on result_extended (result_backend.extended) on the workers, "
        + "and for lost tasks also task_track_started."

    /// Returns the new task's ID, and records it for whoever looks at the old task next.
    ///
    /// - Parameter earlier: The retries that were known when this one was decided.
    func send(_ monitor: Monitor, as identity: Identity, after earlier: [Repetition]) async throws -> String {
        // During an outage, a failed send could not be told from an unconfirmed one.
        let picture = monitor.broker.picture
        if !picture.isCurrent, let problem = picture.problem {
            throw PageError.unavailable("Cannot retry the task. \(problem)")
        }
        // An unconfirmed retry is sent again under its ID, so that Chard drops one copy if the first still arrives.
        let unconfirmed = earlier.last.flatMap { $0.isConfirmed ? nil : $0.newID }
        let newID = unconfirmed ?? TaskID.make()
        let options = try await sendOptions(monitor, id: newID, isRepeat: unconfirmed != nil)
        let claim = Repetition(newID: newID, who: identity.name, time: Format.now, isConfirmed: false, queue: queue)
        guard try await monitor.history.claim(claim, of: id, after: earlier) else {
            throw PageError.badRequest(RetryPlan.underWay)
        }
        defer { monitor.changes.announce(.tasks) }
        let ownMark = ResendMarks.Mark(.retry, at: claim.time)
        func withdraw() async {
            guard unconfirmed == nil else { return }
            try? await monitor.history.amend(claim, of: id, newID: nil)
            _ = try? await monitor.celery.resendMarks?.swap(id, from: ownMark, to: mark)
        }
        do {
            try await setMark(ownMark, monitor)
        } catch {
            await withdraw()
            throw error
        }

        let (args, kwargs) = arguments ?? ([], [:])
        let sent: String
        do {
            // A unique task gets the ID of its duplicate.
            if let original, let queue {
                sent = try await original.send(as: newID, to: queue, adding: options.headers, with: monitor.celery)
            } else {
                sent = try await monitor.celery.send(name, args: args, kwargs: kwargs, options).id
            }
        } catch {
            let redaction = monitor.redaction.hidingSecrets(args: .array(args), kwargs: .map(kwargs), of: name)
            guard Self.provesUnsent(error) else {
                throw PageError.unavailable(
                    redaction.text("The retry was not confirmed: \(error). ")
                        + "Retry again later. That sends it only if the broker has not received it."
                )
            }
            await withdraw()
            let text = redaction.text("Cannot retry the task: \(error)")
            throw error is AppRefusal ? PageError.badRequest(text) : PageError.unavailable(text)
        }
        try? await monitor.history.amend(claim, of: id, newID: sent == id ? nil : sent)
        guard sent != id else {
            await withdraw()
            throw PageError.badRequest(
                "Cannot retry the task: it is unique, and still holds its claim. Run \(monitor.commands.chard) flow "
                    + "release with its ID."
            )
        }
        return sent
    }

    /// Keeps `chard dead requeue` from sending the task too.
    private func setMark(_ own: ResendMarks.Mark, _ monitor: Monitor) async throws(PageError) {
        let isSet: Bool?
        do {
            isSet = try await monitor.celery.resendMarks?.swap(id, from: mark, to: own)
        } catch {
            throw .unavailable("Cannot retry the task: \(error)")
        }
        if isSet == false { throw .badRequest(RetryPlan.underWay) }
    }

    private func sendOptions(_ monitor: Monitor, id newID: String, isRepeat: Bool) async throws -> SendOptions {
        var options = SendOptions(queue: queue)
        options.id = newID
        options.shadow = shadow
        options.appRole = .decides
        if let original = self.options {
            options.priority = original.priority
            if let serializer = original.serializer { options.serializer = serializer }
            options.hardTimeLimit = original.timeLimit.map { .seconds($0) }
            options.softTimeLimit = original.softTimeLimit.map { .seconds($0) }
        }
        do {
            // Without its tenant and client, the task would not find the steps that it has done.
            options.headers = try await monitor.celery.onceStore?.owner(ofTask: id).headers ?? [:]
        } catch {
            throw PageError.unavailable("Cannot retry the task: \(error)")
        }
        let writer = self.options?.writer ?? id
        if !hasSucceeded, TaskID.isUnique(writer) { options.headers[TaskContext.originalHeader] = .string(writer) }
        let token = MessageToken(name: MessageToken.name(from: "retry", newID), isRepeat: isRepeat)
        options.headers[TaskMessage.tokenHeader] = token.request
        return options
    }

    /// After a timeout or a lost connection, the broker may have the message.
    private static func provesUnsent(_ error: any Error) -> Bool {
        guard let error = error as? BrokerError else { return error is AppRefusal }
        return ![.unavailable, .timedOut, .blocked].contains(error.kind)
    }
}

extension CeleryValue {
    /// Whether a text in it, at any depth, has that character.
    fileprivate func holds(_ scalar: Unicode.Scalar) -> Bool {
        switch self {
        case .string(let text): text.unicodeScalars.contains(scalar)
        case .array(let items): items.contains { $0.holds(scalar) }
        case .map(let map): map.contains { $0.key.unicodeScalars.contains(scalar) || $0.value.holds(scalar) }
        default: false
        }
    }
}
