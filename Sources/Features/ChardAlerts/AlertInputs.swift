import CeleryProtocol
import CeleryWorker

/// All that rules look at, gathered at one moment.
struct AlertInputs: Sendable {
    /// Seconds since 1970.
    var now: Double
    /// When this monitor began to look.
    var began = -Double.infinity
    var broker = BrokerPicture()
    var held = HeldCounts()
    /// Whether the settings name the broker's management API.
    var hasManagement = true
    /// Whether workers can be heard.
    var isListening = true
    var dependencies: [DependencyStatus] = []
    var workers: [WorkerStatus] = []
    var reports: [String: WorkerReport] = [:]
    /// The monitor's own, in the form of a worker's `stats`.
    var certificates: CeleryValue?
    /// Of the error rate's time: see `ErrorRateRule.window`; nil: the history did not answer.
    var recent: TaskCounts?
    /// Samples of the dead-letter queues, oldest first; nil: the history did not answer.
    var deadLetters: [String: [QueueSample]]?
    /// What the schedule's entries should have done; nil: nobody could tell.
    var schedule: [ScheduledRun]?
    /// Replicas of the result backend's Redis; nil: it did not answer, or there is none.
    var replicas: [RedisReplica]?
    /// What inference caches were asked and answered since the rule's time began; nil: nobody counts.
    var cache: CacheCounts?

    /// Services of Consul that matter here; nil: it does not answer, or there is none.
    var services: [ServicesPicture.Service]?
    /// What the autoscaler that leads says; nil: none does.
    var scaled: Scaled?

    /// nil: their database did not answer, or none is named.
    var stuckProcesses: [ProcessAtIssue]?
    /// Those that have ended in the last hour.
    var failedProcesses: [ProcessAtIssue]?
    var completedProcesses: [ProcessAtIssue]?
    var decisions: [Decision]?

    struct ProcessAtIssue: Sendable, Hashable {
        var id: String
        /// `order 2.1.0`.
        var title: String
        var reason: String
        var topic: AlertTopic?
    }

    struct Decision: Sendable, Hashable {
        var process: String
        var title: String
        var step: String
        var role: String
        /// Seconds since 1970.
        var since: Double
        var topic: AlertTopic?
    }

    struct Scaled: Sendable, Hashable {
        var services: [ScaledService]
        /// Messages that waited for each five minutes ago.
        var waitingBefore: [String: Double] = [:]
    }

    struct TaskCounts: Sendable, Hashable {
        var succeeded = 0
        var failed = 0
        /// The name of which most have failed, and how many of it.
        var worst: String?
        var worstFailed = 0
    }

    struct ScheduledRun: Sendable, Hashable {
        var name: String
        /// Seconds since 1970.
        var next: Double?
        var hasRun: Bool
    }

    struct RedisReplica: Sendable, Hashable {
        /// `10.0.0.7:6379`.
        var address: String
        /// Seconds since it was last heard of by its master.
        var lag: Double
        /// It was there, and is no more.
        var isGone = false
    }

    struct CacheCounts: Sendable, Hashable {
        var requests: Int
        var hits: Int
    }

    /// Seconds since then.
    var watched: Double { now - began }

    /// Whether all of the broker's figures are there and of now.
    var hasBroker: Bool { broker.time > 0 && broker.problem == nil }

    /// Whether depths and consumers are. Without a management API they come from AMQP. While there is one that does not
    /// answer they do not count: AMQP tells of the configured queues alone, and what fires for others would seem over.
    var hasQueues: Bool { hasBroker || isAMQPEnough }

    /// No management API is configured, and AMQP answers.
    var isAMQPEnough: Bool { broker.isPartial && !hasManagement }

    /// The queues in which tasks wait for workers: without dead letters, delays, control and replies.
    var taskQueues: [QueuePicture] {
        broker.queues.filter { !QueueNaming.isInternal($0.name) && !$0.isDeadLetters }
    }
}
