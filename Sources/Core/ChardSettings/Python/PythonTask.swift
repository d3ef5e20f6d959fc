import CeleryProtocol
import OrderedCollections

/// A task of the Python app, as the ``PythonManifest`` describes it.
package struct PythonTask: Sendable {
    package let name: String
    package let options: TaskOptions
    /// The task's own `max_deliveries`.
    package let maxDeliveries: Int?
    /// Whether the task turns its queue's fairness off.
    package var disablesFairness = false
    /// The parameters that can be passed by position.
    package let parameters: [String]
    package let isVariadic: Bool
    /// Whether the task may receive arguments that `parameters` does not name.
    package let acceptsOtherArguments: Bool
    /// The default values that JSON can express.
    package let defaults: CeleryMap
    /// For an `async def` task, how many of those may run at once; otherwise nil.
    package let asyncConcurrency: Int?
    /// Celery's `send_events`.
    package let sendsEvents: Bool
    /// Whether the task has its own `Request` class, which is notified of soft time limits.
    package let hasOwnRequest: Bool

    /// Reads the tasks of a manifest. Mistakes in their options are recorded in the context.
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
                disablesFairness: settings.flow.fair == .off,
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
            debounce: settings.flow.debounce?.value,
            throttle: settings.flow.throttle?.value,
            fair: settings.flow.fair?.value
        )
    }
}
