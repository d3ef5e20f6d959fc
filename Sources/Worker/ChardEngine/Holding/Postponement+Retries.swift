import CeleryProtocol
import ChardIO
import ChardStores
import OrderedCollections
import Synchronization

/// Publishes the next attempt of a task that retries, through a delay queue if it has a delay.
extension Postponement {
    /// The headers of Chard's own that a retry inherits from the attempt before it.
    private static let headersKeptByRetries = [
        FlowArguments.stepHeader, TaskMessage.waitsHeader, TaskContext.writerHeader, TaskContext.originalHeader,
    ]

    /// Publishes the next attempt.
    func sendRetry(of run: TaskRun, after delay: Duration, isOnlyCopy: Bool) async -> Retrier.End {
        await celery.note(run.message, in: .delayQueue, for: delay)
        let eta = Timestamp(microsecondsSince1970: clock.wallTime).advanced(by: delay)
        let info = { TaskInfo(context: self.context).kept(run.message) }
        // An ordered retry waits in a worker, which lists it.
        if !OrderedRetries(resources: resources).applies(to: run) {
            record?.add(run.message.id, dueIn: delay, eta: eta, info: info(), lane: run.delivery.lane)
        }
        // The token is new, because an earlier run's retry may have ended, and this run has replaced its state with
        // RETRY.
        let token = MessageToken()
        let operation = "sending the retry of \(run.message.label)"
        let end = await retrier.attempt(run.delivery, isOnlyCopy, operation, publishes: true) { isRepeat in
            try await self.publishRetry(of: run, after: delay, token: isRepeat ? token.repeated : token)
        }
        if case .failed = end { record?.remove(run.message.id) }
        return end
    }

    private func publishRetry(of run: TaskRun, after delay: Duration, token: MessageToken) async throws {
        let now = Timestamp(microsecondsSince1970: clock.wallTime)
        let arguments = run.state.withLock { $0.rare.retryArguments }
        var retry = try run.message.retryDraft(
            eta: delay > .zero ? now.advanced(by: delay) : nil,
            args: arguments == nil ? nil : [],
            kwargs: arguments,
            ignoreResult: run.ignoresResult
        )
        for name in Self.headersKeptByRetries {
            if let value = run.message.header(name) { retry.headers[name] = value }
        }
        retry.headers.merge(run.state.withLock { $0.rare.retryHeaders }) { $1 }
        retry.headers[TaskMessage.tokenHeader] = token.request

        let queue = run.delivery.lane.queue.name
        try await SendSpans.during { spans in
            spans?.begin(&retry, routingKey: queue)
            var message = BrokerMessage(try celery.publication(of: retry, routingKey: queue, now: now), cause: .task)
            message.eta = retry.eta
            if try await OrderedRetries(resources: resources).publish(message, of: run) { return }
            // Without the delay queues, the retry is delivered at once and waits in a worker's memory.
            let isPermitted = try await publishIfPermitted { try await celery.publish(message, delay: delay) }
            if !isPermitted {
                try await celery.publish([message])
            } else if celery.broker.wait(for: delay) > .zero {
                consumeDelayQueue(of: run.delivery.lane)
            }
        }
    }
}
