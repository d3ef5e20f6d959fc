import CeleryProtocol
import ChardCrypto

extension Celery {
    /// Why the broker did not take a message.
    package struct Undelivered: Sendable, CustomStringConvertible {
        package let description: String
        /// Whether a retry would fail too.
        package let isFinal: Bool

        package init(description: String, isFinal: Bool) { (self.description, self.isFinal) = (description, isFinal) }
    }

    /// Whether this program runs only to carry out tasks of a worker's process pool.
    package var isPoolChild: Bool { PoolMembership.current != nil }

    /// Sends signatures with one wait for the broker. A failure of one does not affect the others.
    ///
    /// - Parameters:
    ///   - signatures: Single tasks, not workflows.
    ///   - mayRepeat: Whether they may have been sent before, so that workers check for an earlier run.
    /// - Returns: The failures, by index.
    package func deliver(_ signatures: [Signature], mayRepeat: Bool = false) async -> [Int: Undelivered] {
        let now = Timestamp(microsecondsSince1970: now)
        var undelivered: [Int: Undelivered] = [:]
        var encoded: [(place: Int, message: SignatureMessage)] = []
        for (place, signature) in signatures.enumerated() {
            do {
                var message = try SignatureMessage(signature, celery: self, now: now, mayRepeat: mayRepeat)
                // The sender waits for an end, and the broker would drop an expired message unseen.
                message.appCall?.keepsTTL = false
                encoded.append((place, message))
            } catch let error as SigningError {
                undelivered[place] = Undelivered(description: error.description, isFinal: false)
            } catch {
                undelivered[place] = Undelivered(description: UnsendableSignature(error).description, isFinal: true)
            }
        }
        var built: [Int: AppMessages] = [:]
        do {
            let results = try await appSender?.build(encoded.map(\.message.appCall), for: self) ?? []
            for ((place, _), result) in zip(encoded, results) {
                switch result {
                case .success(let messages): built[place] = messages
                case .failure(let error): undelivered[place] = Undelivered(description: "\(error)", isFinal: true)
                }
            }
            try await appSender?.declare(built.values.flatMap(\.topologies), with: self)
        } catch {
            for (place, message) in encoded where message.appCall != nil {
                undelivered[place] = Undelivered(description: "\(error)", isFinal: false)
            }
        }
        var messages: [(place: Int, message: BrokerMessage)] = []
        for (place, one) in encoded where undelivered[place] == nil {
            for (message, _) in one.messages(built[place], cause: .sender) {
                messages.append((place, configuration.catalogue.addressed(message)))
            }
        }
        // Missing queues are declared, once.
        for attempt in 0...1 {
            let timeout = configuration.broker.publishTimeout
            let failures = await publisher.failures(of: messages.map(\.message), timeout: timeout)
            var returned: [(place: Int, message: BrokerMessage)] = []
            for failure in failures {
                let (place, message) = messages[failure.index]
                if attempt == 0, failure.error.kind == .unroutable, message.exchange.isEmpty {
                    returned.append((place, message))
                } else {
                    undelivered[place] = Undelivered(failure.error)
                }
            }
            var refused: [String: BrokerError] = [:]
            for queue in Set(returned.map(\.message.routingKey)) {
                do { try await declare(queue) } catch { refused[queue] = error }
            }
            for (place, message) in returned {
                if let error = refused[message.routingKey] { undelivered[place] = Undelivered(error) }
            }
            messages = returned.filter { refused[$0.message.routingKey] == nil }
            if messages.isEmpty { break }
        }
        if !undelivered.isEmpty { appSender?.forgetDeclarations() }
        await announce(built.filter { undelivered[$0.key] == nil }.map(\.value))
        return undelivered
    }

    /// Stores a final state under an ID, for work that clients treat as a task.
    package func storeFinalState(of id: String, _ result: Result<CeleryValue, ExceptionRecord>) async throws {
        let (status, value): (TaskState, CeleryValue) =
            switch result {
            case .success(let value): (.success, value)
            case .failure(let exception): (.failure, exception.value)
            }
        try await resultStore?.store(ResultDocument(taskID: id, status: status, result: JSONWriter.bytes(value)))
    }
}

extension Celery.Undelivered {
    fileprivate init(_ error: BrokerError) {
        self.init(description: "\(error)", isFinal: error.isRefusal && ErrorKind(error) == .final)
    }
}
