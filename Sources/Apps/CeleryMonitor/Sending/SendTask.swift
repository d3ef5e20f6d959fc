import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import HTTPTypes
import OrderedCollections
import Synchronization

/// Sends a task from the form of `SendPage`. `SendEndpoint` serves it.
struct SendTask: Action {
    /// Passes the ID of the sent task to `SendEndpoint`. A unique task gets the ID of its duplicate.
    final class Receipt: Sendable {
        let id = Mutex("")
    }

    static let name = "task-send"
    static let runsTasks = true

    let receipt = Receipt()
    private let form: SendForm
    private var posting: TaskPosting?
    /// The redacted call, for the audit log.
    private(set) var details = ""
    /// The redaction for errors, which also removes the values of the call's secrets.
    private var redaction = Redaction.nothing

    init(_ fields: ActionForm) { form = SendForm(fields) }

    var subject: String { form.name }

    mutating func prepare(_ monitor: Monitor) throws {
        guard !form.name.isEmpty else { throw PageError.badRequest("Choose a task.") }
        guard monitor.sendableNames.contains(form.name) else {
            throw PageError.badRequest(SendPage.unknown(form.name))
        }

        let task = monitor.catalog.description(of: form.name)
        var posting = try form.posting(for: task, monitor.redaction)
        let isSentByApp = monitor.celery.appSender?.has(form.name) ?? false
        if !isSentByApp {
            posting.options.serializer = try Self.serializer(monitor.celery.configuration)
        }
        posting.options.queue = posting.options.queue ?? monitor.reportedQueue(of: form.name)
        self.posting = posting

        redaction = monitor.redaction.hidingSecrets(
            args: .array(posting.args),
            kwargs: .map(posting.kwargs),
            of: form.name
        )
        details = auditDetails(of: posting)
    }

    private func auditDetails(of posting: TaskPosting) -> String {
        let args = redaction.arguments(posting.args, of: form.name)
        let parts = [
            form.text("queue").map { "queue \($0)" },
            form.text("countdown").map { "countdown \($0)" },
            posting.args.isEmpty ? nil : PythonRepr.arguments(args),
            posting.kwargs.isEmpty ? nil : PythonRepr.repr(redaction.value(.map(posting.kwargs))),
        ]
        return parts.compactMap { $0 }.joined(separator: " ")
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        guard let posting else { throw PageError.badRequest("Choose a task.") }
        let id: String
        do {
            id = try await posting.send(form.name, monitor).id
        } catch let error as APIError {
            let text = redaction.text(error.text)
            throw error.status == .badRequest ? PageError.badRequest(text) : PageError.unavailable(text)
        }
        receipt.id.withLock { $0 = id }
        await record(posting, id: id, by: identity, in: monitor)
        return "Sent \(form.name) as \(id)."
    }

    /// Adds a `task-sent` event to the history. Without it, the task's page would know nothing until a worker has
    /// received the task.
    private func record(_ posting: TaskPosting, id: String, by identity: Identity, in monitor: Monitor) async {
        let configuration = monitor.celery.configuration
        guard !configuration.broker.sendSentEvent, (try? await monitor.history.task(id)) == nil else { return }

        let now = Format.now
        let eta = posting.options.countdown.map { Format.time(now + $0.totalSeconds).iso }
        let queue = try? configuration.catalogue.destination(
            ofTask: form.name,
            queue: posting.options.queue,
            agent: nil,
            session: nil,
            headers: [:],
            kwargs: posting.kwargs
        )
        let event: CeleryMap = [
            "type": "task-sent",
            "uuid": .string(id),
            "name": .string(form.name),
            "timestamp": .double(now),
            "hostname": .string("\(identity.name) (monitor)"),
            "queue": CeleryValue(queue),
            "eta": CeleryValue(eta),
            "args": .string(PythonRepr.arguments(posting.args)),
            "kwargs": .string(PythonRepr.keywords(posting.kwargs)),
        ]

        let events = monitor.secrets.removed(
            from: [event],
            by: monitor.redaction,
            maxText: monitor.history.settings.maxText
        )
        _ = try? await monitor.history.add(events, now: now, redactsArguments: false)
        monitor.changes.announce(.tasks)
    }

    /// The serializer for a task that the app lacks: JSON, unless the app's `accept_content` excludes it. Signed and
    /// encrypted messages contain JSON.
    private static func serializer(_ configuration: WorkerConfiguration) throws(PageError) -> ContentType {
        guard let accepted = configuration.python?.manifest.contentTypes, configuration.signing == nil else {
            return .json
        }
        let types = accepted.map { ContentType(mime: $0) }
        guard let type = [ContentType.json, .msgpack, .yaml].first(where: types.contains) else {
            throw .badRequest(
                "The monitor can send JSON, msgpack or YAML, but the app accepts none of them. Add json to its "
                    + "accept_content."
            )
        }
        return type
    }
}

extension Monitor {
    /// Why nobody may send tasks from the form, or nil if operators may. The rule is the same as for the API.
    var objectionToSending: String? {
        if settings.isReadOnly { return "Sending tasks is disabled, because the monitor is read-only." }
        guard !settings.access.isConfigured, !settings.access.unauthenticatedAPI else { return nil }
        return "Sending tasks requires a login. Configure monitor.access, or set FLOWER_UNAUTHENTICATED_API=true."
    }

    /// The tasks of the online workers, and those that Chard workers described before they stopped.
    var sendableNames: [String] {
        let names = Set(catalog.names).union(catalog.descriptions.map(\.name))
        return names.filter { !$0.hasPrefix("celery.") }.sorted()
    }

    /// The queue that workers route a task to, if the monitor has neither the app's routes nor one of its own.
    func reportedQueue(of name: String) -> String? {
        guard celery.configuration.python == nil, celery.configuration.catalogue.route(forTask: name) == nil else {
            return nil
        }
        return catalog.description(of: name)?.queue
    }
}
