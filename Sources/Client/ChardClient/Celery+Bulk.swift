public import CeleryProtocol

/// One of many tasks that are sent together.
public struct TaskCall: Sendable {
    public var name: String
    public var args: [CeleryValue]
    public var kwargs: CeleryMap
    public var options: SendOptions

    /// - Parameters:
    ///   - name: The task's name.
    ///   - args: The task's positional arguments.
    ///   - kwargs: The task's keyword arguments.
    ///   - options: How the task is sent.
    public init(
        _ name: String,
        args: [CeleryValue] = [],
        kwargs: CeleryMap = [:],
        _ options: SendOptions = SendOptions()
    ) {
        self.name = name
        self.args = args
        self.kwargs = kwargs
        self.options = options
    }
}

extension Celery {
    /// Sends tasks of any kind with one wait for the broker, which is much faster than sending them one by one.
    ///
    /// - Parameter calls: The tasks, in the order of sending.
    /// - Returns: The tasks' IDs, in the same order.
    /// - Throws: An encoding error, in which case no task is sent, or the broker's error, in which case some may be.
    @discardableResult
    public func send(_ calls: [TaskCall]) async throws -> [String] {
        let (drafts, queues) = try drafts(of: calls)
        var forApp: [String: SendOptions] = [:]
        if let app = appSender {
            for (call, draft) in zip(calls, drafts) where app.builds(call.name, as: call.options.appRole) {
                forApp[draft.id] = call.options
            }
        }
        let timeout = calls.lazy.compactMap(\.options.confirmTimeout).first
        return try await send(drafts, to: queues, forApp: forApp, timeout: timeout)
    }

    /// Routes and encodes a task, for a caller that publishes it itself.
    ///
    /// - Parameter textHeaders: Additional headers, which are much cheaper to encode than those of the call's options.
    package func outgoing(_ call: TaskCall, textHeaders: [(name: String, value: String)] = []) throws -> EncodedTask {
        var draft = draft(call.name, args: call.args, kwargs: call.kwargs, call.options)
        draft.traceHeaders = textHeaders
        let queue = try queue(for: draft, task: call.name, call.options)
        let message = BrokerMessage(
            try publication(of: draft, routingKey: queue, now: Timestamp(microsecondsSince1970: now))
        )
        return EncodedTask(draft: draft, queue: queue, message: configuration.catalogue.addressed(message))
    }

    /// Emits `task-sent` events for published tasks, if `send_sent_event` is set.
    package func announce(_ tasks: some Collection<EncodedTask>) async {
        guard configuration.broker.sendSentEvent, !tasks.isEmpty else { return }
        await announce(tasks.map(\.draft), queues: tasks.map(\.queue))
    }

    private func drafts(of calls: [TaskCall]) throws -> (drafts: [TaskMessage.Draft], queues: [String]) {
        let drafts = calls.map { draft($0.name, args: $0.args, kwargs: $0.kwargs, $0.options) }
        let queues = try zip(calls, drafts).map { call, draft in try queue(for: draft, task: call.name, call.options) }
        return (drafts, queues)
    }
}

/// A task that is ready to be published.
package struct EncodedTask: Sendable {
    fileprivate let draft: TaskMessage.Draft
    package let queue: String
    package let message: BrokerMessage
}
