/// Follows the SMTP commands and replies, to find out what the server rejected.
struct MailDialogue: Sendable {
    private let recipients: [String]
    /// How many recipients were sent to the server.
    private var recipientsSent = 0
    /// The last command, without its arguments, which may be secret.
    private var command = "the connection"
    /// The first line of a multiline reply.
    private var beginning: String?
    private(set) var refusals: [MailCall.Refusal] = []
    /// The last rejected command, other than a recipient.
    private(set) var refused: (command: String, code: Int)?

    init(to recipients: [String]) { self.recipients = recipients }

    /// Records a line from the client. The lines of a login are not commands.
    mutating func sent(_ line: String) {
        let known = ["EHLO", "HELO", "STARTTLS", "AUTH", "MAIL FROM", "RCPT TO", "DATA", "QUIT"]
        guard let name = known.first(where: { line == $0 || line.hasPrefix("\($0) ") || line.hasPrefix("\($0):") })
        else { return }
        command = name
        if name == "RCPT TO" { recipientsSent += 1 }
    }

    /// Records a line from the server. The reply to QUIT is ignored.
    mutating func received(_ line: String) {
        guard command != "QUIT", let code = Int(line.prefix(3)), (200..<600).contains(code) else { return }
        let text = beginning ?? String(line.dropFirst(4))
        let isWhole = line.dropFirst(3).first != "-"
        beginning = isWhole ? nil : text
        guard isWhole else { return }
        if command == "RCPT TO" {
            guard code >= 400, recipients.indices.contains(recipientsSent - 1) else { return }
            refusals.append(
                MailCall.Refusal(address: recipients[recipientsSent - 1], code: code, reason: Self.plain(text))
            )
        } else {
            refused = code >= 400 ? (command, code) : nil
            if command == "DATA" { command = "the mail" }
        }
    }

    /// Truncated, and without control characters.
    private static func plain(_ text: String) -> String {
        String(String.UnicodeScalarView(text.unicodeScalars.filter { (32..<127).contains($0.value) }.prefix(120)))
    }
}
