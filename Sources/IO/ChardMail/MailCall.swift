import ChardIO

/// One mail for a mail server (RFC 5321), encrypted (RFC 3207) and with a login (RFC 4954) where that is asked for.
///
/// What is asked for is insisted on: a server that offers no STARTTLS is not used in clear instead.
package struct MailCall: Sendable {
    package enum Security: Sendable, Hashable {
        /// The connection begins in clear and is encrypted before anything is told.
        case starttls
        /// Encrypted from the first byte.
        case tls
        case none
    }

    package enum Login: Sendable, Hashable {
        case password(user: String, String)
        /// An access token of OAuth 2 (RFC 7628).
        case bearer(user: String, String)
    }

    package var server: ServerAddress
    package var security: Security
    package var tls = TLSSettings()
    package var login: Login?
    /// What the client calls itself in EHLO: its name in the DNS, or an address in brackets.
    package var hello: String
    package var from: String
    package var to: [String]
    /// Header and body, with CRLF at the ends of lines.
    package var message: [UInt8]
    /// For all of it.
    package var timeout = Duration.seconds(30)

    package init(
        server: ServerAddress,
        security: Security,
        hello: String,
        from: String,
        to: [String],
        message: [UInt8]
    ) {
        (self.server, self.security, self.hello) = (server, security, hello)
        (self.from, self.to, self.message) = (from, to, message)
    }

    /// An address that the server did not take.
    package struct Refusal: Sendable, Hashable, CustomStringConvertible {
        package let address: String
        /// 4xx: it may take it later.
        package let code: Int
        /// In the server's words; may be empty.
        package let reason: String

        package var isFinal: Bool { code >= 500 }
        package var description: String { "\(address) (\(code)\(reason.isEmpty ? "" : " \(reason)"))" }
    }

    /// Why nobody gets it; one line without secrets.
    package enum Failure: Error, Sendable, Hashable {
        case timedOut
        /// None of the addresses was taken.
        case noRecipient([Refusal])
        /// The server refused a command, or the mail itself.
        case refused(String, code: Int)
        /// It can't do what is insisted on.
        case unable(String)
        /// No connection, or a broken one.
        case unreachable(String)
    }

    /// Hands it over; cancelled with the task.
    ///
    /// - Returns: The addresses that were refused while others were taken.
    /// - Throws: `Failure`, or `CancellationError`.
    package func send() async throws -> [Refusal] {
        let transfer = MailTransfer(self)
        let result = await withTaskCancellationHandler {
            await withCheckedContinuation { transfer.start($0) }
        } onCancel: {
            transfer.cancel()
        }
        try Task.checkCancellation()
        return try result.get()
    }
}
