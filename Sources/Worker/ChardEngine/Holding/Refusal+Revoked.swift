import CeleryProtocol

extension Admission.Refusal {
    /// - Parameter ignoresResult: Then nothing is stored (`celery/worker/request.py`, store_errors).
    static func revoked(_ message: TaskMessage, by revocation: Revocation, ignoresResult: Bool) -> Self {
        Self(
            reason: nil,
            sender: Sender(message, .revoked, .taskRevoked("revoked")),
            text: "Discarding revoked task: \(message.label)\(revocation.logSuffix)",
            message: message,
            revoked: .revoked,
            ignoresResult: ignoresResult
        )
    }

    static func expired(_ message: TaskMessage, ignoresResult: Bool = false) -> Self {
        Self(
            reason: nil,
            sender: Sender(message, .revoked, .taskRevoked("expired")),
            text: "Discarding revoked task: \(message.label)",
            message: message,
            revoked: .expired,
            ignoresResult: ignoresResult
        )
    }
}
