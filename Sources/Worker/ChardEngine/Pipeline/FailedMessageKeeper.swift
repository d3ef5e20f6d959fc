import CeleryProtocol
import ChardIO

/// Keeps the message of a task whose failure is stored in Redis, so that an operator can retry the task.
///
/// No task waits for that. If Redis is unavailable or full, the message is not kept.
struct FailedMessageKeeper: EngineComponent {
    let resources: EngineResources
    let keys: FlowKeys

    func keep(_ run: TaskRun, after outcome: Outcome) {
        switch outcome {
        case .failed, .revoked, .rejected:
            if !outcome.returnsMessage { keep(run) }
        case .interrupted:
            if run.known.rules.delivery == .atMostOnce { keep(run) }
        default:
            break
        }
    }

    func keep(_ run: TaskRun) {
        guard !run.ignoresResult else { return }
        keep(run.delivery, run.message) { try await keys.arguments(of: run) }
    }

    /// Keeps the message of a task that this worker does not know.
    func keep(_ delivery: Delivery, _ message: TaskMessage) {
        guard message.ignoreResult != true else { return }
        var arguments = FlowArguments(message, parameters: [])
        arguments.readHeaders(configuration.catalogue, message.header)
        keep(delivery, message) { [arguments] in arguments }
    }

    private func keep(
        _ delivery: Delivery,
        _ message: TaskMessage,
        arguments: @escaping @Sendable () async throws -> FlowArguments
    ) {
        guard let store = celery.failedMessages, configuration.python?.manifest.hasForeignBackend != true else {
            return
        }
        // Protocol 1 has the ID in the body, which a retry cannot change.
        guard message.protocolVersion == .two, delivery.frame.body.count <= FailedMessages.maxMessageSize else {
            return
        }

        let stored = delivery.stored(encryptedWith: configuration.encryption.keys)
        let time = clock.seconds
        broker.inBackground(clock) {
            try? await store.keep(stored, of: message.id, tenant: FailedMessages.tenant(of: arguments()), at: time)
        }
    }
}
