import CeleryProtocol
import Synchronization

/// Sending tasks whose messages are built by the Python app that `-A` names.
extension Celery {
    private final class AppSenderSlot: Sendable {
        let sender = Mutex<AppSender?>(nil)
    }

    /// The sender that asks the app for messages, or nil without `-A`. It is created on first use.
    package var appSender: AppSender? {
        guard let app = configuration.python else { return nil }
        return attachments.one(AppSenderSlot.init).sender.withLock { sender in
            if sender == nil, let connect = AppSender.connect.withLock({ $0 }) {
                sender = AppSender(app, connect(self))
            }
            return sender
        }
    }

    /// Whether the app records its own trace span for each message that it builds.
    var appRecordsSpans: Bool { configuration.python?.manifest.isInstrumented == true }

    /// Installs a sender. A program uses this if it already runs a process that has imported the app.
    package func setAppSender(_ sender: AppSender) {
        attachments.one(AppSenderSlot.init).sender.withLock { $0 = sender }
    }

    /// Like `AppSender.build`, but throws the first `AppRefusal`.
    func messagesOfApp(for calls: [AppCall?]) async throws -> [AppMessages?] {
        guard let appSender else { return calls.map { _ in nil } }
        return try await appSender.build(calls, for: self).map { try $0.get() }
    }

    /// Declares the app's queues and exchanges, runs `publish`, and then publishes the app's events.
    func publishing(_ built: [AppMessages?], _ publish: () async throws -> Void) async throws {
        let built = built.compactMap { $0 }
        try await appSender?.declare(built.flatMap(\.topologies), with: self)
        do {
            try await publish()
        } catch {
            appSender?.forgetDeclarations()
            throw error
        }
        await announce(built)
    }

    /// Publishes the app's `task-sent` events. A failure to publish them is ignored.
    package func announce(_ built: [AppMessages]) async {
        let events = built.flatMap(\.events)
        if !events.isEmpty { try? await publish(events) }
    }

    /// Sends tasks, and lets the app build the messages of some of them.
    ///
    /// - Parameter given: The options of the tasks whose messages the app builds, by task ID.
    func sendWithApp(
        _ drafts: [TaskMessage.Draft],
        to queues: [String],
        given: [String: SendOptions],
        timeout: Duration?
    ) async throws {
        // Building a message fires the app's `after_task_publish` signal, so check first that the broker is available.
        try await publisher.perform(timeout: timeout ?? configuration.broker.publishTimeout) { _ in }

        let ownIndices = try await SendSpans.during { spans in
            var drafts = drafts
            for index in drafts.indices where !appRecordsSpans || given[drafts[index].id] == nil {
                spans?.begin(&drafts[index], routingKey: queues[index])
            }

            let calls = zip(drafts, queues).map { draft, queue -> AppCall? in
                guard let options = given[draft.id], case .values(let args, let kwargs) = draft.arguments else {
                    return nil
                }
                let call = TaskCall(draft.task, args: args, kwargs: kwargs, options)
                return AppCall(call, id: draft.id, headers: draft.customHeaders, queue: queue)
            }
            let built = try await messagesOfApp(for: calls)

            let now = Timestamp(microsecondsSince1970: now)
            let messages = try drafts.indices.flatMap { index -> [BrokerMessage] in
                if let messages = built[index]?.messages { return messages }
                return [BrokerMessage(try publication(of: drafts[index], routingKey: queues[index], now: now))]
            }
            try await publishing(built) { try await publish(messages, timeout: timeout) }
            return drafts.indices.filter { built[$0] == nil }
        }

        // The app has announced the tasks whose messages it built.
        if !ownIndices.isEmpty { await announce(ownIndices.map { drafts[$0] }, queues: ownIndices.map { queues[$0] }) }
    }
}
