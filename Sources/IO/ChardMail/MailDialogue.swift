/// What client and server of a mail have said to each other, as far as it tells what was refused.
struct MailDialogue: Sendable {
    private let recipients: [String]
    /// How many of them the server was told of.
    private var told = 0
    /// The last command, without what stands behind it: that may be a secret.
    private var command = "the connection"
    /// The first line of a reply that goes on.
    private var beginning: String?
    private(set) var refusals: [MailCall.Refusal] = []
    /// The last command that was refused, except for recipients.
    private(set) var refused: (command: String, code: Int)?

    init(to recipients: [String]) { self.recipients = recipients }

    /// Takes a line of the client's. Parts of a login are no commands.
    mutating func said(_ line: String) {
        let known = ["EHLO", "HELO", "STARTTLS", "AUTH", "MAIL FROM", "RCPT TO", "DATA", "QUIT"]
        guard let name = known.first(where: { line == $0 || line.hasPrefix("\($0) ") || line.hasPrefix("\($0):") })
        else { return }
        command = name
        if name == "RCPT TO" { told += 1 }
    }

    /// Takes a line of the server's. What it says to a goodbye is of no interest.
    mutating func heard(_ line: String) {
        guard command != "QUIT", let code = Int(line.prefix(3)), (200..<600).contains(code) else { return }
        let text = beginning ?? String(line.dropFirst(4))
        let isWhole = line.dropFirst(3).first != "-"
        beginning = isWhole ? nil : text
        guard isWhole else { return }
        if command == "RCPT TO" {
            guard code >= 400, recipients.indices.contains(told - 1) else { return }
            refusals.append(MailCall.Refusal(address: recipients[told - 1], code: code, reason: Self.plain(text)))
        } else {
            refused = code >= 400 ? (command, code) : nil
            if command == "DATA" { command = "the mail" }
        }
    }

    /// Short, and without anything that a terminal would obey.
    private static func plain(_ text: String) -> String {
        String(String.UnicodeScalarView(text.unicodeScalars.filter { (32..<127).contains($0.value) }.prefix(120)))
    }
}
