import CeleryProtocol
import ChardIO

/// What holds for a task in one queue, after all layers have spoken.
///
/// The task's own options are the ground where they say something; `queues.yaml` stands above them, the queue's time
/// limits first and then `tasks:`. Where a task says nothing, the queue's settings hold.
package struct TaskRules: Sendable {
    package var delivery: DeliveryMode
    var maxDeliveries: Int
    package var softTimeLimit: Duration?
    package var hardTimeLimit: Duration?
    package var retry: RetryPolicy
    package var ignoreResult: Bool
    var blocks: Bool
    var pool = TaskPool.threads
    package var isPython = false
    /// Celery's `send_events`.
    var sendsEvents = true
    /// Whether the message goes back when the process that ran it died; nil where nobody says.
    package var rejectOnWorkerLost: Bool?
    /// Whether a lease takes the place of the unacknowledged message.
    package var isLeased = false
    var rateLimit: RateLimit?
    var rateLimitScope = RateLimitScope.worker
    /// Whether a backlog that waits for the rate limit leaves its queue. Under Celery's plain `rate_limit` it stays there.
    var parksForRate = true
    /// Nil for most: then nothing of it is asked.
    package var flow: FlowRules?

    package init(queue: QueueSettings) {
        delivery = queue.delivery
        maxDeliveries = queue.maxDeliveries
        softTimeLimit = queue.softTimeLimit
        hardTimeLimit = queue.timeLimit
        retry = RetryPolicy(queue.retry)
        ignoreResult = false
        blocks = false
        rejectOnWorkerLost = queue.rejectOnWorkerLost
    }

    init(queue: QueueSettings, task: TaskOptions, settings: TaskSettings?) {
        self.init(queue: queue)
        delivery = settings?.delivery ?? task.delivery ?? delivery
        maxDeliveries = settings?.maxDeliveries ?? maxDeliveries
        softTimeLimit = softTimeLimit ?? task.softTimeLimit
        hardTimeLimit = hardTimeLimit ?? task.hardTimeLimit
        if let limit = settings?.softTimeLimit { softTimeLimit = limit.value }
        if let limit = settings?.timeLimit { hardTimeLimit = limit.value }
        if let policy = task.retry { retry = policy }
        if let overrides = settings?.retry { retry.apply(overrides) }
        ignoreResult = settings?.ignoreResult ?? task.ignoreResult ?? false
        blocks = settings?.blocking ?? task.blocks
        pool = settings?.pool ?? task.pool ?? .threads
        rejectOnWorkerLost = settings?.rejectOnWorkerLost ?? task.rejectOnWorkerLost ?? rejectOnWorkerLost
        // The process pool's children know nothing of leases, and one that lapses would end a partition's order. Of a task
        // for every worker there would be one lease for all.
        isLeased = (settings?.leased ?? task.leased) && pool == .threads && queue.partition == nil && queue.broadcast == nil
        if isLeased { delivery = .atLeastOnce }
        rateLimit = settings?.rateLimit.map(\.value) ?? task.rateLimit
        rateLimitScope = settings?.rateLimitScope ?? task.rateLimitScope ?? rateLimitScope
        let rules = FlowRules(task, settings?.flow, queue: queue.fair)
        // Each worker has its own copy of a task for every worker.
        flow = rules.isEmpty || queue.broadcast != nil ? nil : rules
    }
}

extension TaskRules {
    package init(queue: QueueSettings, task: RegisteredTask, settings: TaskSettings?) {
        if let python = task.python {
            self.init(queue: queue, python: python, settings: settings)
        } else {
            self.init(queue: queue, task: task.options, settings: settings)
        }
    }
}

extension RetryPolicy {
    init(_ settings: RetrySettings) {
        self = .onRequest
        maxRetries = settings.maxRetries
        backoff = Backoff(delays: settings.backoff, jitter: settings.jitter)
    }

    mutating func apply(_ overrides: RetrySettings.Overrides) {
        if let limit = overrides.maxRetries { maxRetries = limit.value }
        if let delays = overrides.backoff { backoff.delays = delays }
        if let jitter = overrides.jitter { backoff.jitter = jitter }
    }
}

/// A task as one queue's lane finds it by its name.
///
/// A class, because every delivery takes it along: one reference to count instead of those of all its rules.
package final class KnownTask: Sendable {
    let task: RegisteredTask
    package let rules: TaskRules
    /// Comparing `rules.flow` with nil would copy it.
    let hasFlowRules: Bool

    package init(task: RegisteredTask, rules: TaskRules) {
        self.task = task
        self.rules = rules
        hasFlowRules = rules.flow != nil
    }
}
