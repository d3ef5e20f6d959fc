import CeleryWorker
import ChardIO
import ChardRedis
import ChardStores

/// Sends the tasks of one request: authorize, route, encode, admit and record, publish, record the confirm.
///
/// A task that the app encodes is encoded after its admission.
struct TaskSender {
    /// The tasks of a request that has succeeded.
    struct Outcome {
        var records: [TaskRecord]
        /// Whether an earlier request with the same idempotency key created the tasks.
        var isRepeat: Bool
    }

    /// How long a request waits beyond the lease of another request with the same key.
    private static let leaseMargin = Duration.milliseconds(500)
    private static let firstRetryDelay = Duration.milliseconds(5)
    private static let maxRetryDelay = Duration.milliseconds(200)

    private let request: GatewayRequest
    private let preparer: TaskPreparer
    private var gateway: Gateway { request.gateway }
    private var ledger: TaskLedger { gateway.tasks.ledger }
    private var limits: String { request.client.limits.argument }

    init(_ request: GatewayRequest, isBatch: Bool) {
        self.request = request
        preparer = TaskPreparer(request, isBatch: isBatch)
    }

    /// Returns when the broker has confirmed the tasks.
    func send(_ bodies: [CeleryValue]) async throws -> Outcome {
        var tasks: [PreparedTask] = []
        for (index, body) in bodies.enumerated() {
            do {
                tasks.append(try await preparer.prepare(body))
            } catch {
                throw preparer.located(error, atTask: index)
            }
        }

        let key = request.idempotencyKey.map { IdempotencyKey($0, body: request.body) }
        var admission: TaskLedger.Admission
        do {
            admission = try await admit(tasks.map(\.entry), key: key)
        } catch let error as RedisError {
            // Redis may still run the script that has timed out.
            await abandon(tasks, key: key, after: error)
            throw error
        }
        guard case .toPublish(let attempt) = admission.state else {
            return Outcome(records: admission.records, isRepeat: true)
        }

        let publisher = TaskPublisher(
            request: request,
            preparer: preparer,
            attempt: attempt,
            key: key,
            token: tasks[0].entry.id
        )
        let unsent: [PreparedTask]
        do {
            unsent = try await publisher.encodeUnsent(tasks, recordedAs: admission.records)
        } catch {
            await abandon(tasks, key: key, after: error, isUnsent: true)
            throw error
        }

        do {
            try await register(tasks, as: admission.records)
            try await publisher.publish(unsent, updating: &admission.records)
        } catch {
            await abandon(tasks, key: key, after: error)
            throw Self.problem(for: error)
        }

        if let key { try await confirm(admission, key: key) }
        gateway.tasks.countSent(tasks.count, by: request.client.name)
        return Outcome(records: admission.records, isRepeat: publisher.isRepeat)
    }

    /// Records the broker's confirm. If Redis is unavailable, the request succeeds and the record is repaired later.
    private func confirm(_ admission: TaskLedger.Admission, key: IdempotencyKey) async throws(Problem) {
        let client = request.client.name
        guard let isConfirmed = try? await ledger.confirm(admission, key: key, client: client) else {
            ledger.repairs.add { [ledger] in _ = try await ledger.confirm(admission, key: key, client: client) }
            return
        }
        if !isConfirmed { throw Problem.keyTakenOver }
    }

    /// Undoes the admission, now or when Redis is available again.
    private func abandon(
        _ tasks: [PreparedTask],
        key: IdempotencyKey?,
        after error: any Error,
        isUnsent: Bool = false
    ) async {
        let ids = tasks.map(\.entry.id)
        let client = request.client.name
        let repair: Repairs.Repair = { [ledger, limits] in
            try await ledger.abandon(ids, key: key, client: client, limits: limits, isUnsent: isUnsent)
        }

        // The response must not wait for Redis a second time.
        guard !(error is RedisError) else { return ledger.repairs.add(repair) }
        do {
            try await repair()
        } catch {
            ledger.repairs.add(repair)
        }
    }

    /// Records the tasks, or throws the reason why the client may not send them.
    ///
    /// It waits while another request with the same key is publishing. Workers that do not deduplicate messages, such
    /// as Celery's own, therefore see a second message only after a fault.
    private func admit(_ entries: [TaskLedger.Entry], key: IdempotencyKey?) async throws -> TaskLedger.Admission {
        let deadline = gateway.context.clock.now.advanced(by: ledger.lease + Self.leaseMargin)
        var hasSwept = false
        var delay = Self.firstRetryDelay
        while true {
            switch try await ledger.admit(entries, key: key, client: request.client.name, limits: limits) {
            case .admitted(let admission):
                return admission
            case .limited(let limit, let retryAfter):
                let client = request.client
                // Ended tasks count as in flight until a sweep releases them, so one sweep may make room.
                let maySweep = limit == .tasksInFlight && !hasSwept
                guard maySweep, try await gateway.limits.releaseEndedTasks(of: client, in: gateway) else {
                    throw limit.problem(for: client, retryAfter: retryAfter)
                }
                hasSwept = true
            case .mismatch:
                throw Problem(
                    .keyReused,
                    "the Idempotency-Key was used with a different body; use a new key for a new task"
                )
            case .busy:
                guard gateway.context.clock.now < deadline else {
                    let detail = "another request with this Idempotency-Key is in progress; try again"
                    throw Problem(.conflict, detail, retryAfter: .seconds(1))
                }
                try await gateway.context.clock.sleep(for: delay)
                delay = min(delay * 2, Self.maxRetryDelay)
            }
        }
    }

    /// Stores the tasks' webhooks and expiry checks, which must exist before a task can end.
    private func register(_ tasks: [PreparedTask], as records: [TaskRecord]) async throws {
        let hooks = zip(tasks, records).compactMap { task, record in
            task.submission.webhook.map { (url: $0, task: record) }
        }
        if !hooks.isEmpty { try await gateway.webhooks.register(hooks, of: request.client) }

        let lifetimes = zip(records, tasks).map { record, task in (id: record.id, lifetime: task.entry.lifetime) }
        try await gateway.tasks.expiry.add(lifetimes, of: request.client.name)
    }

    private static func problem(for error: any Error) -> any Error {
        guard let error = error as? BrokerError, error.kind == .tooLarge else { return error }
        return Problem(.tooLarge, "the task is larger than the broker's limit for a message")
    }
}

extension Problem {
    /// The response if a later request has taken over the idempotency key.
    static let keyTakenOver = Problem(
        .unavailable,
        "a concurrent request with this key has interfered; try again",
        retryAfter: .seconds(1)
    )
}
