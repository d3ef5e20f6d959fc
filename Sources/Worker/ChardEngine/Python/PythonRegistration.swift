import CeleryProtocol
import ChardPython
import Logging
import OrderedCollections

extension TaskRules {
    /// The rules of a Python task in a queue. The queue's time limits come from the app's settings, so the task's own
    /// limits take precedence, as in Celery.
    init(queue: QueueSettings, python task: PythonTask, settings: TaskSettings?) {
        var queue = queue
        queue.maxDeliveries = task.maxDeliveries ?? queue.maxDeliveries
        if let limit = task.options.softTimeLimit { queue.softTimeLimit = limit == .zero ? nil : limit }
        if let limit = task.options.hardTimeLimit { queue.timeLimit = limit == .zero ? nil : limit }
        if task.disablesFairness { queue.fair = nil }

        var options = task.options
        options.softTimeLimit = nil
        options.hardTimeLimit = nil
        self.init(queue: queue, task: options, settings: settings)

        isPython = true
        blocks = false
        sendsEvents = task.sendsEvents
        let hasChardRate =
            options.rateLimitScope != nil || settings?.rateLimitScope != nil || settings?.rateLimit != nil
        parksForRate = hasChardRate || flow?.concurrency != nil || flow?.throttle != nil || flow?.fair != nil
        // A leased task resumes from its checkpoint after a crash.
        if isLeased { rejectOnWorkerLost = settings?.rejectOnWorkerLost ?? true }
    }
}

extension Celery {
    /// Throws the error that a worker would at startup, if a rule's key is not a parameter of the app's task.
    package func checkKeysOfPythonTasks() throws(CeleryError) {
        registerPythonTasks()
        try FlowKeyCheck.check(registry, configuration.catalogue)
    }

    /// Registers the tasks of the Python app. Celery's built-in tasks are always Python's, because they call other
    /// tasks inline.
    func registerPythonTasks() { register(configuration.python?.tasks ?? []) }

    fileprivate func register(_ tasks: [PythonTask]) {
        let overrides = PythonApp.current?.overridesSwiftTasks == true
        for task in tasks where overrides || registry[task.name]?.type == nil {
            let registered = RegisteredTask(
                name: task.name,
                options: task.options,
                parameters: task.isVariadic ? .any : .exactly(task.parameters.count),
                parameterNames: task.parameters,
                python: task
            ) { context in
                // This closure runs only when the task is the inline errback of a Swift or command task.
                try await context.services.python?.callErrback(task.name, context.arguments)
                return Array("null".utf8)
            }
            registry.register(registered)
        }
    }
}

extension WorkerPool {
    /// Adds the tasks that the app has registered since its manifest, for example in a bootstep.
    package func addPythonTasks(_ tasks: CeleryMap) {
        guard let manifest = python?.app.manifest else { return }
        do {
            celery.register(try AppSettings.tasks(in: manifest.with(tasks: tasks)))
            for lane in lanes.all { lane.updateTasks(celery.registry, configuration.catalogue) }
        } catch {
            logger.error("registering the tasks \(tasks.keys.joined(separator: ", ")): \(error)")
        }
    }
}
