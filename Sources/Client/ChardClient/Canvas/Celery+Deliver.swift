import CeleryProtocol
import ChardCrypto

extension Celery {
    /// The reason why a signature could not be published.
    package struct Undelivered: Sendable, CustomStringConvertible {
        package let description: String
        /// Whether a retry would fail too.
        package let isFinal: Bool

        package init(description: String, isFinal: Bool) {
            self.description = description
            self.isFinal = isFinal
        }
    }

    /// A message together with the index of the signature that it was made from.
    private typealias Indexed<Message> = (index: Int, message: Message)

    /// Whether this program is a child process in a worker's process pool.
    package var isPoolChild: Bool { PoolMembership.current != nil }

    /// Sends signatures with one wait for the broker. A failure of one does not affect the others.
    ///
    /// - Parameters:
    ///   - signatures: Single tasks, not workflows.
    ///   - mayRepeat: Whether the signatures may have been sent before, so that workers check for an earlier run.
    /// - Returns: The failures, by index.
    package func deliver(_ signatures: [Signature], mayRepeat: Bool = false) async -> [Int: Undelivered] {
        var undelivered: [Int: Undelivered] = [:]
        let encoded = encode(signatures, mayRepeat: mayRepeat, undelivered: &undelivered)
        let built = await buildAppMessages(for: encoded, undelivered: &undelivered)

        var messages: [Indexed<BrokerMessage>] = []
        for (index, signatureMessage) in encoded where undelivered[index] == nil {
            for (message, _) in signatureMessage.messages(built[index], cause: .sender) {
                messages.append((index, configuration.catalogue.addressed(message)))
            }
        }
        await publishDeclaringQueues(messages, undelivered: &undelivered)

        if !undelivered.isEmpty { appSender?.forgetDeclarations() }
        await announce(built.filter { undelivered[$0.key] == nil }.map(\.value))
        return undelivered
    }

    private func encode(
        _ signatures: [Signature],
        mayRepeat: Bool,
        undelivered: inout [Int: Undelivered]
    ) -> [Indexed<SignatureMessage>] {
        let now = Timestamp(microsecondsSince1970: now)
        var encoded: [Indexed<SignatureMessage>] = []
        for (index, signature) in signatures.enumerated() {
            do {
                var message = try SignatureMessage(signature, celery: self, now: now, mayRepeat: mayRepeat)
                // The sender waits for a final state, and the broker would drop an expired message silently.
                message.appCall?.keepsTTL = false
                encoded.append((index, message))
            } catch let error as SigningError {
                undelivered[index] = Undelivered(description: error.description, isFinal: false)
            } catch {
                undelivered[index] = Undelivered(description: UnsendableSignature(error).description, isFinal: true)
            }
        }
        return encoded
    }

    /// Lets the Python app build the messages of its own tasks, and declares the queues that they need.
    private func buildAppMessages(
        for encoded: [Indexed<SignatureMessage>],
        undelivered: inout [Int: Undelivered]
    ) async -> [Int: AppMessages] {
        var built: [Int: AppMessages] = [:]
        do {
            let results = try await appSender?.build(encoded.map(\.message.appCall), for: self) ?? []
            for ((index, _), result) in zip(encoded, results) {
                switch result {
                case .success(let messages): built[index] = messages
                case .failure(let error): undelivered[index] = Undelivered(description: "\(error)", isFinal: true)
                }
            }
            try await appSender?.declare(built.values.flatMap(\.topologies), with: self)
        } catch {
            for (index, message) in encoded where message.appCall != nil {
                undelivered[index] = Undelivered(description: "\(error)", isFinal: false)
            }
        }
        return built
    }

    /// Publishes messages. If a message's queue is missing, the queue is declared and the message is sent once more.
    private func publishDeclaringQueues(
        _ messages: [Indexed<BrokerMessage>],
        undelivered: inout [Int: Undelivered]
    ) async {
        let timeout = configuration.broker.publishTimeout
        var returned: [Indexed<BrokerMessage>] = []
        for failure in await publisher.failures(of: messages.map(\.message), timeout: timeout) {
            let (index, message) = messages[failure.index]
            if failure.error.kind == .unroutable, message.exchange.isEmpty {
                returned.append((index, message))
            } else {
                undelivered[index] = Undelivered(failure.error)
            }
        }

        var declarationErrors: [String: BrokerError] = [:]
        for queue in Set(returned.map(\.message.routingKey)) {
            do {
                try await declare(queue)
            } catch {
                declarationErrors[queue] = error
            }
        }
        for (index, message) in returned {
            if let error = declarationErrors[message.routingKey] { undelivered[index] = Undelivered(error) }
        }

        let retries = returned.filter { declarationErrors[$0.message.routingKey] == nil }
        guard !retries.isEmpty else { return }
        for failure in await publisher.failures(of: retries.map(\.message), timeout: timeout) {
            undelivered[retries[failure.index].index] = Undelivered(failure.error)
        }
    }

    /// Stores a final state under an ID, for work that clients treat as a task.
    package func storeFinalState(of id: String, _ result: Result<CeleryValue, ExceptionRecord>) async throws {
        let document =
            switch result {
            case .success(let value): ResultDocument(taskID: id, status: .success, result: JSONWriter.bytes(value))
            case .failure(let exception):
                ResultDocument(taskID: id, status: .failure, result: JSONWriter.bytes(exception.value))
            }
        try await resultStore?.store(document)
    }
}

extension Celery.Undelivered {
    fileprivate init(_ error: BrokerError) {
        self.init(description: "\(error)", isFinal: error.isRefusal && ErrorKind(error) == .final)
    }
}
