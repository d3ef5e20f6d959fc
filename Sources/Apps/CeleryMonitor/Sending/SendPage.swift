import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// The form that sends a task: `/send?name=NAME`.
struct SendPage: Page {
    /// The input field of one parameter.
    struct Parameter: Sendable {
        var parameterName: String
        var fieldName: String
        var fieldValue: String?
        var fieldHint: String?
        /// What the field accepts, or nil if its type is unknown.
        var fieldExpects: String?
        var isOptional: Bool
        var isSecret: Bool
    }

    struct Model: Sendable {
        /// Why nothing can be sent.
        var objection: String?
        var problem: String?
        var names: [TasksPage.Choice]
        /// The chosen task, or nil until a registered one is chosen.
        var taskName: String?
        var taskPath: String
        var parameters: [Parameter] = []
        var hasUntypedFields = false
        /// Whether there are JSON fields for all arguments, instead of one field for each parameter.
        var isJSON = false
        var asksKeywords = false
        var isSignatureKnown = false
        /// The link to the other way of entering the arguments.
        var otherFormPath: String?
        /// Whether the user may send the task although required arguments are missing.
        var offersIncomplete = false
        var args: String?
        var kwargs: String?
        var queue: String?
        var countdown: String?
        var usualQueue: String?
        var queueChoices: [String]
    }

    static let path = "/send"
    static let template = "send"
    static let section: Section? = .tasks
    static let role = Role.operator_
    static let title = "Send a task"

    private let form: SendForm

    init(_ request: PageRequest) throws(PageError) {
        // A link must not be able to fill in arguments.
        form = SendForm(ActionForm(request.query.filter { ["name", "form"].contains($0.key) }))
    }

    static func link(_ name: String) -> String { "\(path)?name=\(Format.query(name))" }

    static func unknown(_ name: String) -> String {
        "No worker has registered the task \(Format.short(name, 200)). Start a worker that has it."
    }

    var topics: Set<Topic> { [.workers] }

    func title(_ model: Model) -> String { Self.title }

    func model(_ monitor: Monitor) async throws -> Model {
        var model = Model(form, monitor)
        let used = Set(await monitor.withoutUnusedBuiltIns(monitor.sendableNames))
        model.names.removeAll { !$0.isChosen && !used.contains($0.choiceKey) }
        return model
    }
}

extension SendPage.Model {
    /// Makes the form for a task, with what the user has typed so far, and the error that it caused, if any.
    init(_ form: SendForm, _ monitor: Monitor, problem: String? = nil) {
        let name = form.name
        let all = monitor.sendableNames
        let isKnown = all.contains(name)
        self.init(
            objection: monitor.objectionToSending,
            problem: problem ?? (isKnown || name.isEmpty ? nil : SendPage.unknown(name)),
            names: all.map { TasksPage.Choice(choiceKey: $0, choiceText: $0, isChosen: $0 == name) },
            taskName: isKnown ? name : nil,
            taskPath: TaskNamePage.link(name),
            args: form.text("args"),
            kwargs: form.text("kwargs"),
            queue: form.text("queue"),
            countdown: form.text("countdown"),
            usualQueue: monitor.reportedQueue(of: name)
                ?? monitor.celery.configuration.catalogue.queue(forTask: name).name,
            queueChoices: monitor.inspector.known(age: 60).isEmpty ? [] : monitor.inspector.servedQueues
        )

        offersIncomplete = problem?.hasPrefix(SendForm.missingStart) == true
        guard let task = monitor.catalog.description(of: name), !task.allParameters.isEmpty || !task.isVariadic else {
            isJSON = true
            asksKeywords = true
            return
        }

        isSignatureKnown = true
        isJSON = form.text("form") == "json"
        asksKeywords = isJSON || task.acceptsOtherArguments
        otherFormPath = SendPage.link(name) + (isJSON ? "" : "&form=json")
        parameters = (isJSON ? [] : task.allParameters).map { parameter in
            let field = SendForm.parameterPrefix + parameter
            let isSecret = monitor.redaction.isSecret(parameter.utf8)
            return SendPage.Parameter(
                parameterName: parameter,
                fieldName: field,
                fieldValue: isSecret ? nil : form.fields.value(field),
                fieldHint: isSecret ? nil : task.defaults[parameter].map { PythonRepr.repr($0, maxLength: 60) },
                fieldExpects: FieldReader(parameter, of: task, monitor.redaction).expected,
                isOptional: task.optional.contains(parameter),
                isSecret: isSecret
            )
        }
        hasUntypedFields = parameters.contains { $0.fieldExpects == nil }
    }
}
