import CeleryWorker
import ChardPython
import ChardStores

/// The messages of one task.
struct TaskMessages: Sendable {
    var queue: String
    /// The task's own comes first. The app's `apply_async` may send further tasks with it.
    var messages: [BrokerMessage]
    /// What the app would declare before it publishes.
    var topologies: [MessageTopology] = []
    /// The app's `task-sent` events.
    var events: [BrokerMessage] = []
    /// For Chard's own `task-sent` event.
    var encoded: EncodedTask?
}

/// Builds a task's messages, with the app's own code if the gateway has `-A` and the app knows the task.
struct TaskEncoder {
    /// Far below AMQP's frame size. A larger header frame would make the broker close the connection.
    private static let maxHeaderBytes = 32 << 10

    let request: GatewayRequest
    let backend: TaskBackend
    let now: Timestamp

    /// The app's code may have effects, such as taking a lock, so it must run only for a task that is then published.
    func needsApp(_ task: String) -> Bool {
        backend.app?.description.map { $0.hasRoutes || $0.tasks.contains(task) } == true
    }

    /// On Redis, rejects a queue whose name is a key of Celery or Chard, unless the settings have that queue.
    func checkQueue(of call: TaskCall) throws(Problem) {
        let configuration = backend.celery.configuration
        if let name = call.options.queue, configuration.broker.isRedis,
            ReservedNames.isKey(name, in: configuration.broker.redis), backend.sender?.routes[name] == nil,
            !configuration.catalogue.queues.contains(where: { $0.name == name })
        {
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

    func encode(_ submission: TaskSubmission, _ entry: TaskLedger.Entry, attempt: Int) async throws -> TaskMessages {
        // After a failover, the broker is another one.
        try checkQueue(of: submission.call)
        var headers = request.taskHeaders
        if entry.hasAttempts {
            headers.append((SendAttempt.header, SendAttempt(number: attempt, lifetime: entry.lifetime).text))
        }
        let built = needsApp(entry.task) ? try await byApp(submission, id: entry.id, headers) : nil
        let task = try built ?? byChard(submission.call, id: entry.id, headers)
        guard task.messages.allSatisfy({ $0.properties.count <= Self.maxHeaderBytes }) else {
            throw Problem(.tooLarge, "the task's headers are larger than \(Self.maxHeaderBytes) bytes")
        }
        guard task.queue.utf8.count <= 255 else { throw Problem(.invalid, "the queue's name is longer than 255 bytes") }
        return task
    }

    private func byChard(
        _ call: TaskCall,
        id: String,
        _ headers: [(name: String, value: String)]
    ) throws -> TaskMessages {
        var call = call
        call.options.id = id
        // Waiting, webhooks and the limit on tasks in flight all need a stored end.
        call.options.ignoreResult = false
        if let expires = call.options.expires {
            // Without a TTL in the broker, which would drop the message unseen. A worker stores REVOKED instead.
            call.options.headers["expires"] = .string(now.advanced(by: expires).iso)
            call.options.expires = nil
        }
        let task: EncodedTask
        do { task = try backend.celery.outgoing(call, textHeaders: headers) } catch {
            throw Problem(.invalid, "\(error)")
        }
        return TaskMessages(queue: task.queue, messages: [task.message], encoded: task)
    }

    /// - Returns: Nil if the app has neither the task nor a route for it.
    private func byApp(
        _ submission: TaskSubmission,
        id: String,
        _ textHeaders: [(name: String, value: String)]
    ) async throws -> TaskMessages? {
        var call = submission.call
        var headers = submission.call.options.headers
        if let session = call.options.sessionID { headers[ClientPolicy.sessionKey] = .string(session) }
        for (name, value) in textHeaders { headers[name] = .string(value) }
        // A stored end and no TTL, as above.
        call.options.ignoreResult = false
        call.options.appRole = .decides
        var appCall = AppCall(call, id: id, headers: headers, queue: try queue(of: call))
        appCall.keepsTTL = false
        appCall.passesQueueToApp = true
        switch try await backend.sender?.build([appCall], for: backend.celery).first {
        case .failure(let refusal)?: throw Problem(refusal.isConflict ? .conflict : .invalid, "\(refusal)")
        case .success(let built?)?:
            let messages = built.messages
            let topologies = built.topologies
            return TaskMessages(queue: built.queue, messages: messages, topologies: topologies, events: built.events)
        default: return nil
        }
    }
}
