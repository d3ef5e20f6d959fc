import CeleryProtocol
import CeleryWorker
import ChardTestHistory
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory
@testable import ChardMonitorModel

/// Secrets that are not in a task's own arguments or output: in keys, and in copied errors.
struct SecretKeysTests {
    private let redaction = Redaction(Redaction.usualSecrets, fingerprintKey: "broker password")

    @Test(arguments: [
        "api_key=%", "customer=1,api_key=%", "api_key=a,%", "[tenant=7]account.token=%", #"config={"password": "%"}"#,
        "url=https://ann:%@example.org",
    ])
    func twoSecretKeysDifferButShowNothing(pattern: String) {
        let shown = ["Quince41", "Quince42", "Quince41"].map { redaction.key(pattern.replacing("%", with: $0)) }
        #expect(!shown.joined().contains("Quince") && shown[0] != shown[1] && shown[0] == shown[2])
        #expect(Redaction(Redaction.usualSecrets).key(pattern.replacing("%", with: "Quince41")) != shown[0])
    }

    @Test func otherKeysAreUnchanged() {
        for key in ["", "due", "customer=1,city=Bonn", "kind=password"] { #expect(redaction.key(key) == key) }
        #expect(Redaction([]).key("api_key=x") == "api_key=x")
    }

    @Test func aStepsNameIsNoSecret() {
        let reason = "step reset_password: step refresh_token: OSError: the server is down"
        #expect(redaction.reason(reason) == reason)
        #expect(redaction.reason("step login: denied for password=Quince41") == "step login: denied for password=***")
    }

    @Test func aTaskNameIsNoSecret() {
        let stats: CeleryValue = ["total": ["accounts.reset_password": 5]]
        #expect(redaction.reply(stats, to: "stats") == stats)
    }

    @Test(arguments: ["a", "forgotten"]) func otherEventsRepeatNoSecret(member: String) {
        let line = "Chord g raised: ChordError(\"Dependency \(member) raised ValueError('bad Quince41')\")"
        let events: [CeleryMap] = [
            ["type": "task-received", "uuid": "a", "args": "()", "kwargs": "{'password': 'Quince41'}"],
            ["type": "task-progress", "uuid": "a", "using": ["Quince41"], "done": 1],
            ["type": "log-line", "uuid": "last member", "message": .string(line)],
        ]
        let shown = TaskSecrets().removed(from: events, by: redaction, maxText: 1000)
        #expect(!"\(shown)".contains("Quince") && shown[1]["done"] == 1)
        #expect(shown[2]["message"]?.stringValue?.contains("Dependency \(member) raised") == true)
    }

    @Test(arguments: [true, false], [true, false])
    func aCopiedErrorHasNoSecret(isChord: Bool, isRemembered: Bool) async throws {
        let site = try await OfflineMonitor()
        let monitor = site.monitor
        let time = Format.now - 60
        let events = [
            Fixture.event(
                "received",
                "a",
                at: time,
                ["name": "n", "args": "()", "kwargs": "{'password': 'Quince41'}"]
            ),
            Fixture.event("started", "a", at: time),
            Fixture.event("failed", "a", at: time, ["exception": "ValueError('bad Quince41')"]),
        ]
        let secrets = isRemembered ? monitor.secrets : TaskSecrets()
        try await site.hear(secrets.removed(from: events, by: monitor.redaction, maxText: 1000))
        let message = isChord ? "Dependency a raised ValueError('bad Quince41')" : "bad Quince41"
        let error: CeleryValue = ["exc_type": isChord ? "ChordError" : "ValueError", "exc_message": [.string(message)]]
        // A chord fails only when its last member has ended.
        let done = Timestamp(microsecondsSince1970: Int64(time + (isChord ? 30 : 0.5)) * 1_000_000).iso
        var copy = ResultMeta(taskID: "next", status: .failure, result: error, dateDone: done)
        copy.traceback = "Traceback (most recent call last):\n  File \"a.py\", line 1, in n\nValueError: bad Quince41"
        let shown = await monitor.withoutCopiedSecrets(copy)
        let text = "\(shown.exception?.pythonRepr ?? "") \(shown.traceback ?? "")"
        #expect(!text.contains("Quince") && text.contains("ValueError") && text.contains("bad ***") == isRemembered)
    }
}
