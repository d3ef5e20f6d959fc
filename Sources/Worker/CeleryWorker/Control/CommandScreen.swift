import CeleryProtocol
import ChardIO
import Logging

/// Drops control commands that are not signed as the settings require. Only the control thread uses it.
struct CommandScreen {
    /// How far a producer's clock may be behind, in seconds.
    private static let maxClockSkew = 5
    /// The expired nonces are dropped whenever the number of nonces is a multiple of this.
    private static let sweepInterval = 256

    private let signing: ControlSigning
    /// When this worker started. Nonces are kept only in memory, so an earlier command could be a replay.
    private let start = Int(WallClock.seconds)
    /// The nonces that strict mode has seen, each with the time at which it expires.
    private var seen: [String: Int] = [:]

    init(_ configuration: WorkerConfiguration) { signing = ControlSigning(configuration) }

    /// Verifies a command's signature, rejects replays, and returns the command without its envelope.
    mutating func open(_ command: RawMessage) throws(UntrustedMessage) -> (message: RawMessage, isSigned: Bool) {
        let (message, isSigned, headers) = try signing.open(command: command)
        guard let headers else { return (message, isSigned) }

        let now = Int(WallClock.seconds)
        guard headers.until >= now, headers.time >= start - Self.maxClockSkew else {
            throw UntrustedMessage("it is too old, or its producer's clock is behind")
        }
        if seen.count.isMultiple(of: Self.sweepInterval) { seen = seen.filter { $0.value >= now } }
        guard seen.updateValue(headers.until, forKey: headers.nonce) == nil else {
            throw UntrustedMessage("it was received before")
        }
        return (message, isSigned)
    }
}

extension WorkerCore {
    /// The error reply if `control.allow` does not list the command.
    func denial(of request: ControlRequest) -> CeleryValue? {
        guard let allowed = configuration.control.allowed,
            allowed.isDisjoint(with: ControlCommands.names(of: request.method))
        else { return nil }
        let name = UntrustedMessage.quoted(request.method)
        let reason = "the command \(name) is not in control.allow"
        // These are not audited, because every worker and monitor sends one of them when it starts.
        if ["hello", "heartbeat"].contains(request.method) {
            logger.debug("remote control: \(reason)")
        } else {
            logger.warning("remote control: \(reason)")
            context.audit.record(subject: "control command \(name)", reason: reason)
        }
        return .error(reason)
    }

    func warnOfUnknownAllowedCommands() {
        for name in (configuration.control.allowed ?? []).sorted() {
            if ControlCommands.knows(name) || celery.controlCommands[name] != nil { continue }
            if needsPython(ControlRequest(name)) { continue }
            logger.warning("control.allow: this worker has no command \"\(name)\"; check its spelling")
        }
    }
}
