/// Follows the SMTP commands and replies, to find out what the server rejected.
struct MailDialogue: Sendable {
    private static let commands = ["EHLO", "HELO", "STARTTLS", "AUTH", "MAIL FROM", "RCPT TO", "DATA", "QUIT"]
    private static let maxReasonLength = 120

    private let recipients: [String]
    /// How many recipients were sent to the server.
    private var recipientsSent = 0
    /// What the next reply is about, as an error names it. A command's arguments are left out, because they may be
    /// secret.
    private var command = "the connection"
    /// The first line of a multiline reply.
    private var firstReplyLine: String?
    private(set) var refusals: [MailCall.Refusal] = []
    /// The last rejected command, other than a recipient.
    private(set) var refused: (command: String, code: Int)?

    init(to recipients: [String]) { self.recipients = recipients }

    /// Records a line from the client. The lines of a login are not commands.
    mutating func sent(_ line: String) {
        let name = Self.commands.first { line == $0 || line.hasPrefix("\($0) ") || line.hasPrefix("\($0):") }
        guard let name else { return }
        command = name
        if name == "RCPT TO" { recipientsSent += 1 }
    }

    /// Records a line from the server. The reply to QUIT is ignored.
    mutating func received(_ line: String) {
        guard command != "QUIT", let code = Int(line.prefix(3)), (200..<600).contains(code) else { return }
        let text = firstReplyLine ?? String(line.dropFirst(4))
        // In a multiline reply, all lines but the last have a hyphen after the code.
        let isLastLine = line.dropFirst(3).first != "-"
        firstReplyLine = isLastLine ? nil : text
        guard isLastLine else { return }

        if command == "RCPT TO" {
            guard code >= 400, recipients.indices.contains(recipientsSent - 1) else { return }
            refusals.append(
                MailCall.Refusal(address: recipients[recipientsSent - 1], code: code, reason: Self.sanitized(text))
            )
        } else {
            refused = code >= 400 ? (command, code) : nil
            // The reply after that to DATA is about the message itself.
            if command == "DATA" { command = "the mail" }
        }
    }

    /// Truncates the server's text, and keeps only printable ASCII.
    private static func sanitized(_ text: String) -> String {
        let printable = text.unicodeScalars.filter { (" "..."~").contains($0) }
        return String(String.UnicodeScalarView(printable.prefix(maxReasonLength)))
    }
}
