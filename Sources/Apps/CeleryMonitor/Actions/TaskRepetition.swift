import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import ChardStores
import OrderedCollections

/// What is sent when a task is sent once more: the same name and arguments, to its queue, under a new id.
struct TaskRepetition: Sendable {
    /// Of the task that is sent again.
    let id: String
    var name: String
    /// Whether `name` is known not to be a `shadow`.
    var isNameCertain: Bool
    var shadow: String?
    /// Nil if its worker has reported none.
    var options: MessageOptions?
    /// A retry continues a task that did not succeed, and so skips the writes that it has made.
    let hasSucceeded: Bool
    var queue: String?
    var args: [CeleryValue]
    var kwargs: CeleryMap
    /// Events have only the sender's display text of the arguments, which may differ from the real ones.
    var isFromEvent = false
    /// Where the arguments were found, in words.
    var origin: String { isFromEvent ? "its event" : "the stored result" }

    /// Arguments come from the stored result where it has them (`result_extended`), else from the event's text.
    ///
    /// - Throws: `PageError.badRequest` with why it can't be sent again.
    init(_ task: TaskRecord, stored: ResultMeta?, moments: [TaskMoment] = []) throws(PageError) {
        let real = task.realName(moments, stored: stored)
        guard let name = real ?? task.name else {
            throw .badRequest("Cannot retry the task: no event contains its name.")
        }
        id = task.id
        hasSucceeded = task.state == "SUCCESS" || stored?.status == .success
        (self.name, isNameCertain, shadow) = (name, real != nil, task.name == name ? nil : task.name)
        options = moments.last { $0.type == MessageOptions.eventType }?.text.map(MessageOptions.init(json:))
        if let extended = stored?.extended, case .array(let args) = extended.args,
            case .map(let kwargs) = extended.kwargs
        {
            (self.args, self.kwargs) = (args, kwargs)
            try expectWhole()
            return
        }
        guard let args = task.args, let kwargs = task.kwargs else {
            throw Self.refusal("its arguments are not in any event or in the stored result")
        }
        guard !moments.contains(where: { $0.type == MaskedArguments.eventType }) else {
            throw Self.refusal("its sender masked the arguments with argsrepr or kwargsrepr")
        }
        for text in [args, kwargs] where text.contains(Redaction.mark) {
            throw Self.refusal("some of its arguments are redacted (monitor.redact)")
        }
        do throws(PythonReprReader.Refusal) {
            self.args = try PythonReprReader.arguments(args)
            self.kwargs = try PythonReprReader.keywords(kwargs)
        } catch {
            throw Self.refusal("its arguments cannot be read from its event, because \(error.reason)")
        }
        if let text = ArgumentMask.first(in: .array(self.args + [.map(self.kwargs)])) {
            throw Self.refusal("the argument \"\(Format.short(text, 40))\" looks like a placeholder for a hidden value")
        }
        isFromEvent = true
        try expectWhole()
    }

    /// The refusal for a name that no worker has registered.
    var unknownName: String {
        Self.refusal("no online worker has a task named \(Format.short(name, 100)), which may be a shadow name").text
    }

    private static func refusal(_ reason: String) -> PageError {
        .badRequest(
            "Cannot retry the task: \(reason). Send it again from your application. To retry such tasks here in "
                + "future, turn on result_extended (result_backend.extended) on the workers, and for lost tasks also "
                + "task_track_started."
        )
    }

    /// U+FFFD stands where a text had a zero character or half an emoji, which history and parser can't keep.
    private func expectWhole() throws(PageError) {
        guard CeleryValue.array(args).holds("\u{FFFD}") || CeleryValue.map(kwargs).holds("\u{FFFD}") else { return }
        throw .badRequest(
            "Cannot retry the task: an argument contains U+FFFD, which may have replaced a lost character."
        )
    }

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
        let sent: String
        do {
            // A unique task gets the ID of its duplicate.
            sent = try await monitor.celery.send(name, args: args, kwargs: kwargs, options).id
        } catch {
            let redaction = monitor.redaction.hidingSecrets(args: .array(args), kwargs: .map(kwargs), of: name)
            guard Self.provesUnsent(error) else {
                throw PageError.unavailable(
                    redaction.text("The retry was not confirmed: \(error). ")
                        + "Retry again later. That sends it only if the broker has not received it."
                )
            }
            if unconfirmed == nil { try? await monitor.history.amend(claim, of: id, newID: nil) }
            let text = redaction.text("Cannot retry the task: \(error)")
            throw error is AppRefusal ? PageError.badRequest(text) : PageError.unavailable(text)
        }
        try? await monitor.history.amend(claim, of: id, newID: sent == id ? nil : sent)
        guard sent != id else {
            throw PageError.badRequest(
                "Cannot retry the task: it is unique, and still holds its claim. Run \(monitor.commands.chard) flow "
                    + "release with its ID."
            )
        }
        return sent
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
