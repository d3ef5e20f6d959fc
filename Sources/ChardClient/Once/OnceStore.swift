import ChardCrypto
import ChardRedis

/// Which steps were done, and what they answered.
package protocol OnceLedger: Sendable {
    /// - Parameter takesOver: Whether the step may begin although a dead run has begun it.
    func begin(_ step: OnceStep, takesOver: Bool) async throws -> OnceState
    /// The run still works on it.
    func renew(_ step: OnceStep) async throws
    /// - Returns: The first answer that was ever given.
    func finish(_ step: OnceStep, answer: [UInt8]) async throws -> [UInt8]
    /// It did not take place.
    func leave(_ step: OnceStep) async throws
    /// Nobody knows whether it took place.
    func doubt(_ step: OnceStep) async throws
}

/// A step as one run of a task sees it.
package struct OnceStep: Sendable {
    package var name: String
    /// Of the run.
    package var token: String
    /// How long the answer is kept.
    package var lifetime: Duration

    package init(name: String, token: String, lifetime: Duration) {
        self.name = name
        self.token = token
        self.lifetime = lifetime
    }
}

package enum OnceState: Sendable, Hashable {
    case mayRun
    case done([UInt8])
    /// Another run works on it.
    case isRunning
    /// The run that had begun it died.
    case inDoubt
}

/// In Redis, beside the results.
struct OnceStore: OnceLedger {
    let client: RedisClient
    let results: RedisResultCommands
    /// A run that has not been heard of for so long is dead.
    var patience = Duration.seconds(15)

    func key(_ name: String) -> String { "\(results.prefix)chard-once-\(name)" }

    func begin(_ step: OnceStep, takesOver: Bool) async throws -> OnceState {
        let reply = try await client.evaluate(
            OnceScripts.begin,
            keys: [key(step.name)],
            arguments: [
                step.token, patience.milliseconds, step.lifetime.milliseconds, takesOver ? 1 : 0,
            ]
        )
        guard let fields = reply.array, let word = fields.first?.text else { throw OnceError.unreadable(step.name) }
        switch word {
        case "done": return .done(try Ciphertext.decryptIfNeeded(fields.dropFirst().first?.bytes ?? []))
        case "wait": return .isRunning
        case "doubt": return .inDoubt
        default: return .mayRun
        }
    }

    func renew(_ step: OnceStep) async throws { try await renew(step, patience) }

    func doubt(_ step: OnceStep) async throws { try await renew(step, .zero) }

    private func renew(_ step: OnceStep, _ time: Duration) async throws {
        _ = try await client.evaluate(
            OnceScripts.renew,
            keys: [key(step.name)],
            arguments: [step.token, time.milliseconds]
        )
    }

    func finish(_ step: OnceStep, answer: [UInt8]) async throws -> [UInt8] {
        let reply = try await client.evaluate(
            OnceScripts.finish,
            keys: [key(step.name)],
            arguments: [results.keys?.encrypt(answer) ?? answer, step.lifetime.milliseconds]
        )
        return try Ciphertext.decryptIfNeeded(reply.bytes ?? answer)
    }

    func leave(_ step: OnceStep) async throws {
        _ = try await client.evaluate(OnceScripts.leave, keys: [key(step.name)], arguments: [step.token])
    }
}
