import Testing

@testable import ChardMail

@Suite("What a mail server refuses")
struct MailDialogueTests {
    /// Lines of the client begin with `>`.
    private func dialogue(_ text: String, to: [String] = ["ann@x.org", "gone@x.org", "bob@x.org"]) -> MailDialogue {
        var dialogue = MailDialogue(to: to)
        for line in text.split(separator: "\n") {
            if line.hasPrefix(">") { dialogue.sent(String(line.dropFirst())) } else { dialogue.received(String(line)) }
        }
        return dialogue
    }

    @Test func eachAddressIsAnsweredForItself() {
        let dialogue = dialogue(
            """
            220 mail.x.org
            >EHLO chard.x.org
            250-mail.x.org
            250 SIZE 1000
            >MAIL FROM:<chard@x.org>
            250 ok
            >RCPT TO:<ann@x.org>
            250 ok
            >RCPT TO:<gone@x.org>
            550-5.1.1 no such\u{1B} user
            550 5.1.1 see elsewhere
            >RCPT TO:<bob@x.org>
            451 4.7.1 come back later
            >DATA
            354 go on
            250 taken
            >QUIT
            500 what?
            """
        )
        #expect(
            dialogue.refusals == [
                MailCall.Refusal(address: "gone@x.org", code: 550, reason: "5.1.1 no such user"),
                MailCall.Refusal(address: "bob@x.org", code: 451, reason: "4.7.1 come back later"),
            ]
        )
        #expect(dialogue.refusals.map(\.isFinal) == [true, false] && dialogue.refused == nil)
    }

    @Test(arguments: [
        (">AUTH PLAIN\n334 \n>AGNoYXJkAHNlY3JldA==\n535 who?", "AUTH", 535),
        (">MAIL FROM:<chard@x.org>\n552 too large", "MAIL FROM", 552),
        (">DATA\n354 go on\n554 this is spam", "the mail", 554), ("421 too many of you", "the connection", 421),
    ])
    func theLastCommandIsNamedWithoutItsSecrets(text: String, command: String, code: Int) throws {
        let refused = try #require(dialogue(text).refused)
        #expect(refused.command == command && refused.code == code)
    }
}
