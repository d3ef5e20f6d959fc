import CeleryWorker
import ChardPython
import ChardStores

/// The messages of one task.
struct TaskMessages: Sendable {
    var queue: String
    /// The task's own message comes first. The app's `apply_async` may send further tasks with it.
    var messages: [BrokerMessage]
    /// What the app would declare before it publishes.
    var topologies: [MessageTopology] = []
    /// The app's `task-sent` events.
    var events: [BrokerMessage] = []
    /// The data for Chard's own `task-sent` event. Nil if the app has built the messages.
    var encoded: EncodedTask?
}

/// Builds a task's messages, with the app's own code if the gateway has `-A` and the app knows the task.
struct TaskEncoder {
    /// This is far below AMQP's frame size. A larger header frame would make the broker close the connection.
    private static let maxHeaderBytes = 32 << 10
    /// AMQP's limit for a routing key.
    private static let maxQueueNameBytes = 255

    let request: GatewayRequest
    let backend: TaskBackend
    let now: Timestamp

    /// Whether the app builds this task's messages.
    ///
    /// The app's code may have effects, such as taking a lock, so it must run only for a task that is then published.
    func needsApp(_ task: String) -> Bool {
        guard let app = backend.app?.description else { return false }
        return app.hasRoutes || app.tasks.contains(task)
    }

    /// On Redis, rejects a queue whose name is a key of Celery or Chard, unless the settings have that queue.
    func checkQueue(of call: TaskCall) throws(Problem) {
        let configuration = backend.celery.configuration
        guard let name = call.options.queue, configuration.broker.isRedis,
            ReservedNames.isKey(name, in: configuration.broker.redis)
        else { return }

        let isConfigured =
            backend.sender?.routes[name] != nil || configuration.catalogue.queues.contains { $0.name == name }
        guard isConfigured else {
            throw Problem(.invalid, "the queue's name is a key that Celery or Chard uses in Redis; choose another")
        }
    }

    /// The queue by Chard's settings. A router function of the app may choose another.
    func queue(of call: TaskCall) throws(Problem) -> String {
        do {
            return try backend.celery.configuration.catalogue.destination(
                ofTask: call.name,
                queue: call.options.queue,
                agent: call.options.agentID,
                session: call.options.sessionID,
                headers: call.options.headers,
                kwargs: call.kwargs
            )
        } catch {
            throw Problem(.invalid, "\(error)")
        }
    }

    func encode(_ submission: TaskSubmission, as entry: TaskLedger.Entry, attempt: Int) async throws -> TaskMessages {
        // The queue is checked again, because a failover may have chosen another broker.
        try checkQueue(of: submission.call)

        var headers = request.taskHeaders
        if entry.hasAttempts {
            headers.append((SendAttempt.header, SendAttempt(number: attempt, lifetime: entry.lifetime).text))
        }
        var builtByApp: TaskMessages?
        if needsApp(entry.task) {
            builtByApp = try await encodeWithApp(submission, id: entry.id, headers: headers)
        }
        let task = try builtByApp ?? encodeWithChard(submission.call, id: entry.id, headers: headers)

        guard task.messages.allSatisfy({ $0.properties.count <= Self.maxHeaderBytes }) else {
            throw Problem(.tooLarge, "the task's headers are larger than \(Self.maxHeaderBytes) bytes")
        }
        guard task.queue.utf8.count <= Self.maxQueueNameBytes else {
            throw Problem(.invalid, "the queue's name is longer than \(Self.maxQueueNameBytes) bytes")
        }
        return task
    }

    private func encodeWithChard(
        _ call: TaskCall,
        id: String,
        headers: [(name: String, value: String)]
    ) throws -> TaskMessages {
        var call = call
        call.options.id = id
        // Waiting, webhooks and the limit on tasks in flight all need a stored final state.
        call.options.ignoreResult = false
        if let expires = call.options.expires {
            // A TTL would make the broker drop the message unseen. With only the header, a worker stores REVOKED.
            call.options.headers["expires"] = .string(now.advanced(by: expires).iso)
            call.options.expires = nil
        }

        do {
            let task = try backend.celery.outgoing(call, textHeaders: headers)
            return TaskMessages(queue: task.queue, messages: [task.message], encoded: task)
        } catch {
            throw Problem(.invalid, "\(error)")
        }
    }

    /// - Returns: Nil if the app has neither the task nor a route for it.
    private func encodeWithApp(
        _ submission: TaskSubmission,
        id: String,
        headers textHeaders: [(name: String, value: String)]
    ) async throws -> TaskMessages? {
        var call = submission.call
        var headers = submission.call.options.headers
        if let session = call.options.sessionID { headers[ClientPolicy.sessionKey] = .string(session) }
        for (name, value) in textHeaders { headers[name] = .string(value) }

        // As in `encodeWithChard`, the final state must be stored, and the message gets no TTL.
        call.options.ignoreResult = false
        call.options.appRole = .decides
        var appCall = AppCall(call, id: id, headers: headers, queue: try queue(of: call))
        appCall.keepsTTL = false
        appCall.passesQueueToApp = true

        guard let result = try await backend.sender?.build([appCall], for: backend.celery).first else { return nil }
        switch result {
        case .failure(let rejection):
            throw Problem(rejection.isConflict ? .conflict : .invalid, "\(rejection)")
        case .success(let built):
            guard let built else { return nil }
            return TaskMessages(
                queue: built.queue,
                messages: built.messages,
                topologies: built.topologies,
                events: built.events
            )
        }
    }
}
