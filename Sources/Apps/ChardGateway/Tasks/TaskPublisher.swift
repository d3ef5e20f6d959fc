import CeleryWorker
import ChardPython
import ChardStores

/// One attempt to publish the admitted tasks of a request. It moves them to another environment if their broker fails.
struct TaskPublisher {
    let request: GatewayRequest
    let preparer: TaskPreparer
    /// The number of this attempt, starting at 1.
    let attempt: Int
    let key: IdempotencyKey?
    /// Identifies the request in the ledger. It is the ID that the request made for its first task.
    let token: String
    private var gateway: Gateway { request.gateway }

    /// Whether an earlier request with the same idempotency key has tried to publish the tasks.
    var isRepeat: Bool { attempt > 1 }

    /// Gives the tasks their recorded IDs and their messages, and leaves out those that have reached a worker.
    func encodeUnsent(_ tasks: [PreparedTask], recordedAs records: [TaskRecord]) async throws -> [PreparedTask] {
        let received = isRepeat ? try await receivedIDs(among: records) : []
        var unsent: [PreparedTask] = []
        var hasChangedQueue = false
        for (index, record) in records.enumerated() where !received.contains(record.id) {
            var task = tasks[index]
            task.entry.id = record.id
            task.entry.environment = record.environment
            if isRepeat || task.messages == nil {
                do {
                    task.messages = try await preparer.encode(task.submission, as: task.entry, attempt: attempt)
                } catch {
                    throw preparer.located(error, atTask: index)
                }
            }
            if let queue = task.messages?.queue, queue != task.entry.queue {
                task.entry.queue = queue
                hasChangedQueue = true
            }
            unsent.append(task)
        }

        // A purge of a queue releases its tasks in flight, so the ledger must have the queue that the app has chosen.
        if hasChangedQueue, request.client.limits.maxInFlight != nil {
            try await recordDestinations(of: unsent)
        }
        return unsent
    }

    /// Publishes the tasks to their environments. A failover changes their environments in `records`.
    func publish(_ tasks: [PreparedTask], updating records: inout [TaskRecord]) async throws {
        for (environment, unsent) in OrderedDictionary(grouping: tasks, by: \.entry.environment) {
            let backend = try gateway.tasks.backend(named: environment)
            do throws(BrokerError) {
                if isRepeat, let outage = backend.outage { throw outage }
                try await backend.publish(unsent.compactMap(\.messages))
            } catch {
                guard backend.outage != nil, let rerouted = try await reroute(unsent, from: backend) else {
                    throw error
                }
                let withdrawn = try await withdraw(rerouted, from: backend)
                try await recordDestinations(of: withdrawn)
                try await publish(rerouted: withdrawn, updating: &records)
            }
        }
    }

    private func publish(rerouted tasks: [PreparedTask], updating records: inout [TaskRecord]) async throws {
        for (environment, group) in Dictionary(grouping: tasks, by: \.entry.environment) {
            try await gateway.tasks.backend(named: environment).publish(group.compactMap(\.messages))
        }

        let environmentByID = Dictionary(uniqueKeysWithValues: tasks.map { ($0.entry.id, $0.entry.environment) })
        for index in records.indices {
            if let environment = environmentByID[records[index].id] { records[index].environment = environment }
        }
    }

    /// The tasks that have reached a worker, although their publish was not confirmed. A custom state does not show that,
    /// because an app may store one while it sends.
    private func receivedIDs(among records: [TaskRecord]) async throws -> Set<String> {
        var ids: Set<String> = []
        for (environment, group) in Dictionary(grouping: records, by: \.environment) {
            let backend = try gateway.tasks.backend(named: environment)
            for (record, meta) in zip(group, try await backend.states.current(group)) {
                guard let state = meta?.status, state != .pending else { continue }
                if case .custom = state, backend.app != nil { continue }
                ids.insert(record.id)
            }
        }
        return ids
    }

    /// Encodes tasks for the next route after an environment whose broker is unavailable.
    ///
    /// - Returns: Nil unless every task can fail over.
    private func reroute(_ tasks: [PreparedTask], from backend: TaskBackend) async throws -> [PreparedTask]? {
        var rerouted: [PreparedTask] = []
        for var task in tasks {
            let next = gateway.environments.fallback(for: task.submission, of: request, from: backend.name)
            guard let next else { return nil }

            task.entry.environment = next
            let messages = try await preparer.encode(task.submission, as: task.entry, attempt: attempt)
            task.messages = messages
            task.entry.queue = messages.queue
            rerouted.append(task)
        }
        return rerouted
    }

    /// Withdraws tasks from the environment that has failed, and returns those that no worker has received there.
    private func withdraw(_ tasks: [PreparedTask], from backend: TaskBackend) async throws -> [PreparedTask] {
        let records = tasks.map {
            TaskRecord(id: $0.entry.id, task: $0.entry.task, environment: backend.name, created: 0)
        }
        let received = try await receivedIDs(among: records)

        var withdrawn: [PreparedTask] = []
        for task in tasks where !received.contains(task.entry.id) {
            let last = SendAttempt(number: attempt, lifetime: task.entry.lifetime)
            if try await backend.withdraw(task.entry.id, upTo: last) { withdrawn.append(task) }
        }
        return withdrawn
    }

    /// Records the tasks' new environments and queues in the ledger.
    private func recordDestinations(of tasks: [PreparedTask]) async throws {
        let entries = tasks.map(\.entry)
        let isRecorded = try await gateway.tasks.ledger.move(
            entries,
            token: token,
            key: key,
            client: request.client.name
        )
        guard isRecorded else { throw Problem.keyTakenOver }
    }
}
