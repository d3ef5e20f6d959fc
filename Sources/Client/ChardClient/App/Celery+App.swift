import CeleryProtocol
import Synchronization

/// Sending with the help of the app of `-A`.
extension Celery {
    private final class AppSenderSlot: Sendable {
        let sender = Mutex<AppSender?>(nil)
    }

    /// Nil without `-A`.
    package var appSender: AppSender? {
        guard let app = configuration.python else { return nil }
        return attachments.one(AppSenderSlot.init).sender.withLock { sender in
            if sender == nil, let connect = AppSender.connect.withLock({ $0 }) {
                sender = AppSender(app, connect(self))
            }
            return sender
        }
    }

    /// Whether the app has its own span for each message that it builds.
    var appRecordsSpans: Bool { configuration.python?.manifest.isInstrumented == true }

    /// For a program that has a process with the app already.
    package func setAppSender(_ sender: AppSender) {
        attachments.one(AppSenderSlot.init).sender.withLock { $0 = sender }
    }

    /// As `AppSender.build`, but throws the first refusal.
    func messagesOfApp(for calls: [AppCall?]) async throws -> [AppMessages?] {
        try await appSender?.build(calls, for: self).map { try $0.get() } ?? calls.map { _ in nil }
    }

    /// Runs `publish` after the app's declarations, and before its events.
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

    /// Publishes the app's `task-sent` events. Their loss fails no task.
    package func announce(_ built: [AppMessages]) async {
        let events = built.flatMap(\.events)
        if !events.isEmpty { try? await publish(events) }
    }

    /// - Parameter given: By task ID, the options of the tasks whose messages the app builds.
    func sendWithApp(
        _ drafts: [TaskMessage.Draft],
        to queues: [String],
        given: [String: SendOptions],
        timeout: Duration?
    ) async throws {
        // The app sends `after_task_publish` when it has built a message, and must not if the broker is unavailable.
        try await publisher.perform(timeout: timeout ?? configuration.broker.publishTimeout) { _ in }
        let own = try await SendSpans.during { spans in
            var drafts = drafts
            for place in drafts.indices where !appRecordsSpans || given[drafts[place].id] == nil {
                spans?.begin(&drafts[place], routingKey: queues[place])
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
            let messages = try drafts.indices.flatMap { place -> [BrokerMessage] in
                if let messages = built[place]?.messages { return messages }
                return [BrokerMessage(try publication(of: drafts[place], routingKey: queues[place], now: now))]
            }
            try await publishing(built) { try await publish(messages, timeout: timeout) }
            return drafts.indices.filter { built[$0] == nil }
        }
        if !own.isEmpty { await announce(own.map { drafts[$0] }, queues: own.map { queues[$0] }) }
    }
}
