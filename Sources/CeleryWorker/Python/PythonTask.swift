import CeleryProtocol
import OrderedCollections

/// A task of the Python app.
struct PythonTask: Sendable {
    let name: String
    let options: TaskOptions
    /// The task's own `max_deliveries`.
    let maxDeliveries: Int?
    /// The parameters that can be passed by position.
    let parameters: [String]
    let isVariadic: Bool
    /// Whether it may get arguments that `parameters` does not name.
    let acceptsOtherArguments: Bool
    /// The default values that JSON can express.
    let defaults: CeleryMap
    /// For an `async def` task, how many of those may run at once; otherwise nil.
    let asyncConcurrency: Int?
    /// Celery's `send_events`.
    let sendsEvents: Bool
    /// Whether it has a `Request` class of its own, which is notified of soft time limits.
    let hasOwnRequest: Bool

    /// Reads the tasks of a manifest, and notes mistakes in their options in the context.
    static func all(in manifest: PythonManifest, context: SettingsContext) -> [PythonTask] {
        manifest.tasks.map { name, task in
            let reader = SettingsReader(
                AppSettings.node(task["options"] ?? [:]),
                path: "tasks.\(name)",
                line: nil,
                known: ConfigKeys.Task.python,
                context: context
            )
            let settings = TaskSettings(name, reading: reader)
            return PythonTask(
                name: name,
                options: TaskOptions(settings),
                maxDeliveries: settings.maxDeliveries,
                parameters: task["parameters"]?.arrayValue?.compactMap(\.stringValue) ?? [],
                isVariadic: task["variadic"]?.boolValue ?? true,
                acceptsOtherArguments: task["other_arguments"]?.boolValue ?? true,
                defaults: task["defaults"]?.mapValue ?? [:],
                asyncConcurrency: task["async"]?.boolValue == true ? manifest.asyncConcurrency : nil,
                sendsEvents: task["events"]?.boolValue ?? true,
                hasOwnRequest: task["own_request"]?.boolValue ?? false
            )
        }
    }
}

extension ConfigKeys.Task {
    /// The options that a Python task can have.
    fileprivate static let python =
        [
            rateLimit, rateLimitScope, ConfigKeys.Queue.timeLimit, ConfigKeys.Queue.softTimeLimit,
            ConfigKeys.Queue.delivery, ConfigKeys.Queue.maxDeliveries, ignoreResult,
            ConfigKeys.Queue.rejectOnWorkerLost, leased,
        ] + flow
}

extension TaskOptions {
    /// A time limit of zero stands for a task that turns its queue's limit off.
    fileprivate init(_ settings: TaskSettings) {
        self.init(
            delivery: settings.delivery,
            rateLimit: settings.rateLimit?.value,
            rateLimitScope: settings.rateLimitScope,
            softTimeLimit: settings.softTimeLimit.map { $0.value ?? .zero },
            hardTimeLimit: settings.timeLimit.map { $0.value ?? .zero },
            ignoreResult: settings.ignoreResult,
            rejectOnWorkerLost: settings.rejectOnWorkerLost,
            leased: settings.leased ?? false,
            concurrency: settings.flow.concurrency?.value,
            unique: settings.flow.unique?.value,
            debounce: settings.flow.debounce?.value
        )
    }
}

extension TaskRules {
    /// The queue's time limits come from the app's settings, so the task's own limits take precedence, as in Celery.
    init(queue: QueueSettings, python task: PythonTask, settings: TaskSettings?) {
        var queue = queue
        queue.maxDeliveries = task.maxDeliveries ?? queue.maxDeliveries
        if let limit = task.options.softTimeLimit { queue.softTimeLimit = limit == .zero ? nil : limit }
        if let limit = task.options.hardTimeLimit { queue.timeLimit = limit == .zero ? nil : limit }
        var options = task.options
        (options.softTimeLimit, options.hardTimeLimit) = (nil, nil)
        self.init(queue: queue, task: options, settings: settings)
        isPython = true
        blocks = false
        sendsEvents = task.sendsEvents
        // A leased task resumes from its checkpoint after a crash.
        if isLeased { rejectOnWorkerLost = settings?.rejectOnWorkerLost ?? true }
    }
}

extension Celery {
    /// Registers the tasks of the Python app. Celery's built-in tasks are always Python's, because they call other
    /// tasks inline.
    func registerPythonTasks() {
        guard let python = configuration.python else { return }
        for task in python.tasks where python.app.overridesSwiftTasks || registry[task.name]?.type == nil {
            let registered = RegisteredTask(
                name: task.name,
                options: task.options,
                parameters: task.isVariadic ? .any : .exactly(task.parameters.count),
                parameterNames: task.parameters,
                python: task
            ) { context in
                // Reached only as the inline errback of a Swift or command task.
                try await context.services.python?.callErrback(task.name, context.arguments)
                return Array("null".utf8)
            }
            registry.register(registered)
        }
    }
}
