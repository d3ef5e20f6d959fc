public import CeleryProtocol
import ChardAMQP

/// One of many tasks that are sent together.
public struct TaskCall: Sendable {
    public var name: String
    public var args: [CeleryValue]
    public var kwargs: CeleryMap
    public var options: SendOptions

    /// - Parameters:
    ///   - name: Of the task.
    ///   - args: Its positional arguments.
    ///   - kwargs: Its keyword arguments.
    ///   - options: How it is sent.
    public init(
        _ name: String,
        args: [CeleryValue] = [],
        kwargs: CeleryMap = [:],
        _ options: SendOptions = SendOptions()
    ) {
        (self.name, self.args, self.kwargs, self.options) = (name, args, kwargs, options)
    }
}

extension Celery {
    /// Sends tasks of any kinds with one wait for the broker, which costs a fraction of sending them one by one.
    ///
    /// - Parameter calls: In the order in which they go out.
    /// - Returns: Their ids, in the same order.
    /// - Throws: What is wrong with one of them, and then none is sent; what the broker says, and then some may have been.
    @discardableResult
    public func send(_ calls: [TaskCall]) async throws -> [String] {
        let (drafts, queues) = try drafts(of: calls)
        return try await send(drafts, to: queues, timeout: calls.lazy.compactMap(\.options.confirmTimeout).first)
    }

    /// Encodes tasks, for who sends them without waiting for those before.
    ///
    /// - Throws: What is wrong with one of them.
    package func outgoing(_ calls: [TaskCall]) throws -> OutgoingTasks {
        let (drafts, queues) = try drafts(of: calls)
        let now = Timestamp(microsecondsSince1970: now)
        let messages = try zip(drafts, queues).map { draft, queue in
            AMQPMessage(try draft.publication(routingKey: queue, now: now))
        }
        return OutgoingTasks(drafts: drafts, queues: queues, messages: messages.map(configuration.catalogue.addressed))
    }

    /// Begins to publish: what is begun first arrives first.
    package func begin(_ tasks: OutgoingTasks) -> AMQPConfirms {
        publisher.begin(tasks.messages, timeout: configuration.broker.publishTimeout)
    }

    /// By its place among them why one was not taken.
    package func failures(of tasks: OutgoingTasks, _ confirms: AMQPConfirms) async -> [Int: AMQPError] {
        let failures = Dictionary(await confirms.failures.map { ($0.index, $0.error) }) { first, _ in first }
        await announce(tasks.drafts, queues: tasks.queues)
        return failures
    }

    private func drafts(of calls: [TaskCall]) throws -> ([TaskMessage.Draft], queues: [String]) {
        let drafts = calls.map { draft($0.name, args: $0.args, kwargs: $0.kwargs, $0.options) }
        return (
            drafts, try zip(calls, drafts).map { call, draft in try queue(for: draft, task: call.name, call.options) }
        )
    }
}

/// Tasks as they go over the wire.
package struct OutgoingTasks: Sendable {
    fileprivate let drafts: [TaskMessage.Draft]
    /// Where each goes.
    package let queues: [String]
    fileprivate let messages: [AMQPMessage]
}
