import Testing

@testable import ChardAlerts

@Suite("What a mail server sees of the monitor")
struct EmailTests {
    @Test(
        "Its name has a domain",
        arguments: [
            ("chard.example.org", "chard.example.org"), ("3f2a9c", "mail.org"), ("", "mail.org"),
            ("my host.x", "mail.org"),
        ]
    )
    func hello(host: String, name: String) { #expect(EmailSettings.hello(host, from: "chard@mail.org") == name) }

    @Test func manyAddressesAreSeveralLines() throws {
        let settings = EmailSettings(
            host: "h",
            port: 25,
            security: .none,
            from: "chard@mail.org",
            to: (0..<100).map { "somebody-\($0)@mail.org" },
            hello: "h"
        )
        let message = EmailNotifier.message(AlertNotice(testAt: 0), settings)
        #expect(message.split(separator: "\r\n").allSatisfy { $0.utf8.count <= 78 })
        #expect(message.contains("To: somebody-0@mail.org,\r\n somebody-1@mail.org,"))
    }
}
