import CeleryProtocol
import ChardIO

extension Celery {
    /// Sends the task of a signature, whatever else the signature asks for going with its message.
    package func publish(_ signature: Signature) async throws {
        let now = Timestamp(microsecondsSince1970: WallClock.microseconds)
        let message = try SignatureMessage(signature, celery: self, now: now, mayRepeat: false)
        let built = try await messagesOfApp(for: [message.appCall])
        try await publishing(built) {
            for (one, delay) in message.messages(built[0], cause: .sender) { try await publish(one, delay: delay) }
        }
    }
}
