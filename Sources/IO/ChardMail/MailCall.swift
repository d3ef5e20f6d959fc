import ChardIO

/// Sends one email by SMTP (RFC 5321), optionally with TLS (RFC 3207) and a login (RFC 4954).
///
/// The chosen mode is required: there is no fallback to plain text if a server lacks STARTTLS.
package struct MailCall: Sendable {
    /// How the connection is encrypted.
    package enum Security: Sendable, Hashable {
        /// The connection starts in plain text, and is upgraded before any data is sent.
        case starttls
        /// The connection is encrypted from the first byte.
        case tls
        case none
    }

    package enum Login: Sendable, Hashable {
        case password(user: String, String)
        /// An OAuth 2 access token (RFC 7628).
        case bearer(user: String, String)
    }

    package var server: ServerAddress
    package var security: Security
    package var tls = TLSSettings()
    package var login: Login?
    /// The client's name in EHLO: a DNS name, or an address in brackets.
    package var hello: String
    package var from: String
    package var to: [String]
    /// The email's header and body, with CRLF line endings.
    package var message: [UInt8]
    /// The time limit for the whole exchange.
    package var timeout = Duration.seconds(30)

    package init(
        server: ServerAddress,
        security: Security,
        hello: String,
        from: String,
        to: [String],
        message: [UInt8]
    ) {
        self.server = server
        self.security = security
        self.hello = hello
        self.from = from
        self.to = to
        self.message = message
    }

    /// A recipient that the server rejected.
    package struct Refusal: Sendable, Hashable, CustomStringConvertible {
        package let address: String
        /// The SMTP reply code. After a 4xx code, the server may accept the recipient later.
        package let code: Int
        /// The server's message, which may be empty.
        package let reason: String

        package var isFinal: Bool { code >= 500 }
        package var description: String { reason.isEmpty ? "\(address) (\(code))" : "\(address) (\(code) \(reason))" }
    }

    /// Why the email reached no recipient, in one line without secrets.
    package enum Failure: Error, Sendable, Hashable {
        case timedOut
        /// All recipients were rejected.
        case noRecipient([Refusal])
        /// The server rejected a command or the message.
        case refused(String, code: Int)
        /// The server lacks a required feature.
        case unable(String)
        /// The connection could not be opened, or it broke.
        case unreachable(String)
    }

    /// Sends the email. Cancelling the task aborts the transfer.
    ///
    /// - Returns: The rejected recipients, if others were accepted.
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
