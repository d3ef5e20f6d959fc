/// Publishes messages and operates on queues, from any Swift task.
///
/// A message is either confirmed or reported as failed (G1). After a lost connection it is sent again, and its
/// ``MessageToken`` keeps its task from running twice.
package protocol BrokerClient: QueueCalls {
    /// Starts publishing. Messages are sent in the order of the calls, regardless of who awaits their confirms.
    ///
    /// - Parameter timeout: How long to wait for a confirm, also while the broker is unavailable or blocked.
    func begin(_ messages: [BrokerMessage], timeout: Duration) async -> PublishConfirms

    /// Publishes a message that reaches the queue of its routing key after ``Broker/wait(for:)``.
    ///
    /// - Parameter isFine: Whether fractions of a second count. The message may then be up to a quarter second late.
    func publish(_ message: BrokerMessage, delay: Duration, isFine: Bool) async throws(BrokerError)

    /// Makes a reader, which holds the messages that it takes until it is closed. A client has one reader at a time.
    func reader() -> any QueueReader

    /// Sets the handler that learns whether the broker blocks this client's messages. It is also called at once, and must
    /// not call the client.
    func onBlocking(_ handler: @escaping @Sendable (_ isBlocked: Bool) -> Void)

    /// Closes the connection. Calls in progress throw.
    func stop()
}

/// Runs queue operations on a broker connection, from any Swift task.
package protocol QueueCalls: Sendable {
    /// Runs `body` on a connection's thread, where it may wait only for the broker. A client's calls also work while the
    /// broker blocks its messages.
    ///
    /// Messages that `body` takes and does not acknowledge return to their positions in the queue afterwards.
    func perform<Value: Sendable>(
        timeout: Duration,
        _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
    ) async throws(BrokerError) -> Value
}

/// Runs queue operations, and holds unacknowledged messages between calls.
///
/// After a lost connection, those messages are back in their queues and all calls throw.
package protocol QueueReader: QueueCalls {
    /// Requeues the unacknowledged messages, after the broker has handled the acknowledgements.
    func close() async throws(BrokerError)
}

extension QueueCalls {
    package func perform<Value: Sendable>(
        _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
    ) async throws(BrokerError) -> Value {
        try await perform(timeout: .seconds(20), body)
    }

    /// Returns the queue's message and consumer counts, or nil if the queue does not exist.
    package func status(of queue: String, timeout: Duration = .seconds(20)) async throws(BrokerError) -> QueueStatus? {
        do {
            return try await perform(timeout: timeout) { (queues) throws(BrokerError) in try queues.status(of: queue) }
        } catch {
            guard error.kind == .notFound else { throw error }
            return nil
        }
    }

    /// Deletes the messages that are ready, and returns their number. Nil if the queue does not exist.
    package func purge(_ queue: String) async throws(BrokerError) -> Int? {
        do {
            return try await perform { (queues) throws(BrokerError) in try queues.purge(queue) }
        } catch {
            guard error.kind == .notFound else { throw error }
            return nil
        }
    }
}

extension BrokerClient {
    package func onBlocking(_ handler: @escaping @Sendable (_ isBlocked: Bool) -> Void) { handler(false) }

    /// Waits for all confirms, and throws the first error.
    package func publish(_ messages: [BrokerMessage], timeout: Duration = .seconds(10)) async throws(BrokerError) {
        if let failure = await failures(of: messages, timeout: timeout).first { throw failure.error }
    }

    /// Publishes, and returns the messages that the broker did not accept.
    package func failures(of messages: [BrokerMessage], timeout: Duration) async -> PublishConfirms.Failures {
        messages.isEmpty ? [] : await begin(messages, timeout: timeout).failures
    }
}
