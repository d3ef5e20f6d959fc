import CeleryProtocol
import CeleryWorker
import OrderedCollections

/// What is sent when a task is sent once more: the same name and arguments, to its queue, under a new id.
struct TaskRepetition: Sendable {
    /// Of the task that is sent again.
    let id: String
    var name: String
    var queue: String?
    var args: [CeleryValue]
    var kwargs: CeleryMap
    /// Where the arguments were found, in words.
    var origin: String

    /// Arguments come from the stored result where it has them (`result_extended`), else from the event's text.
    ///
    /// - Throws: `PageError.badRequest` with why it can't be sent again.
    init(_ task: TaskRecord, stored: ResultMeta?) throws(PageError) {
        guard let name = task.name ?? stored?.extended?.name else {
            throw .badRequest("Cannot retry the task: no event contains its name.")
        }
        id = task.id
        self.name = name
        if let extended = stored?.extended, case .array(let args) = extended.args,
            case .map(let kwargs) = extended.kwargs
        {
            (self.args, self.kwargs) = (args, kwargs)
            origin = "the stored result"
            try expectWhole()
            return
        }
        guard let args = task.args, let kwargs = task.kwargs else {
            throw .badRequest(
                "Cannot retry the task: its arguments are not in any event or in the stored result."
            )
        }
        for text in [args, kwargs] where text.contains(Redaction.mark) {
            throw .badRequest("Cannot retry the task: some of its arguments are redacted.")
        }
        do throws(PythonReprReader.Refusal) {
            self.args = try PythonReprReader.arguments(args)
            self.kwargs = try PythonReprReader.keywords(kwargs)
        } catch {
            throw .badRequest(
                "Cannot retry the task with the arguments in its event: \(error.reason). Set "
                    + "result_backend.extended on the workers to store the full arguments with each result."
            )
        }
        origin = "its event"
        try expectWhole()
    }

    /// U+FFFD stands where a text had a zero character or half an emoji, which history and parser can't keep.
    private func expectWhole() throws(PageError) {
        guard CeleryValue.array(args).holds("\u{FFFD}") || CeleryValue.map(kwargs).holds("\u{FFFD}") else { return }
        throw .badRequest(
            "Cannot retry the task: an argument contains U+FFFD, which may have replaced a lost character."
        )
    }

    /// Finds the task in the history and the result store, and the queue that it came from.
    ///
    /// - Parameters:
    ///   - queue: The one that it is to go to.
    ///   - choice: What counts where nothing tells its own.
    static func find(
        _ id: String,
        _ monitor: Monitor,
        queue: String? = nil,
        orElse choice: RetryQueue.Choice? = nil
    ) async throws -> TaskRepetition {
        guard let task = try await monitor.history.task(id) else {
            throw PageError.notFound("Task \(id) is not in the history.")
        }
        let stored = try? await monitor.storedResult(id)
        var repetition = try TaskRepetition(task, stored: stored)
        let name: String
        if let queue { name = queue } else {
            name = try await monitor.retryQueue(of: task, stored, waits: true).name(choice)
        }
        try await monitor.expectQueue(name)
        repetition.queue = name
        return repetition
    }

    /// Returns the new task's id, and notes it for the next one who looks at the old task.
    func send(_ monitor: Monitor, as identity: Identity) async throws -> String {
        let new = try await monitor.celery.send(name, args: args, kwargs: kwargs, SendOptions(queue: queue)).id
        do {
            try await monitor.history.add(Repetition(newID: new, who: identity.name, time: Format.now), of: id)
            monitor.changes.announce(.tasks)
        } catch {
            monitor.logger.error("monitor: \(id) was retried as \(new), but the retry could not be recorded: \(error)")
        }
        return new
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
