import CeleryProtocol
import ChardTestHistory
import Foundation
import Logging
import OrderedCollections
import Testing

@testable import ChardHistory
@testable import ChardMonitorModel

@Suite struct RedactionTests {
    private let usual = Redaction(Redaction.usualSecrets)

    @Test(arguments: [
        ("{'user': 'bob', 'password': 'hunter2'}", "{'user': 'bob', 'password': '***'}"),
        (#"{"user": "bob", "password": "hun\"ter2", "n": 1}"#, #"{"user": "bob", "password": "***", "n": 1}"#),
        (#"{'password': 'ends with backslash\\', 'n': 'seen'}"#, #"{'password': '***', 'n': 'seen'}"#),
        ("{'password': \"it's\", 'n': 1}", "{'password': \"***\", 'n': 1}"),
        ("{'password': b'raw', 'n': 1}", "{'password': '***', 'n': 1}"),
        ("{'pin': 1, 'cvv': 123, 'n': 1}", "{'pin': 1, 'cvv': '***', 'n': 1}"),
        (
            "{'apiKey': 'x', 'X-Api-Key': 'y', 'privateKey': ['a', {'b': '}'}], 'n': 1}",
            "{'apiKey': '***', 'X-Api-Key': '***', 'privateKey': '***', 'n': 1}"
        ),
        ("({'a': {'b': [{'client_secret': 'x'}]}},)", "({'a': {'b': [{'client_secret': '***'}]}},)"),
        (#"{'body': '{"password": "x y", "n": 1}'}"#, #"{'body': '{"password": "***", "n": 1}'}"#),
        (#""{\"password\": \"x \\\" y\", \"n\": 1}""#, #""{\"password\": \"***\", \"n\": 1}""#),
        ("{'password': 'hunt...", "{'password': '***'"),
        ("{'credentials': {'user': 'bob', ...", "{'credentials': '***'"),
        ("login(user='bob', password='x', n=1)", "login(user='bob', password='***', n=1)"),
        ("Login(password=SecretStr('x y'), n=1)", "Login(password=***, n=1)"),
        ("?user=bob&token=abc&n=1", "?user=bob&token=***&n=1"),
        ("Authorization: Bearer abc.def.ghi\nHost: x", "Authorization: ***\nHost: x"),
        ("authorization=Bearer abc.def n=1", "authorization=*** n=1"),
        ("[('Authorization', 'Basic abc'), ('n', 1)]", "[('Authorization', '***'), ('n', 1)]"),
        ("['mysql', '--password', 'x', '-v']", "['mysql', '--password', '***', '-v']"),
        ("mysql --password x -v", "mysql --password *** -v"),
        ("amqp://bob:hunter2@host:5672/v", "amqp://bob:***@host:5672/v"),
        ("see https://example.org:8080/a@b", "see https://example.org:8080/a@b"),
        ("    password = \"\"\"a\n\"b\" c\"\"\"\n    n = 1", "    password = \"***\"\n    n = 1"),
        ("{\n  \"password\":\n    \"x\"\n}", "{\n  \"password\":\n    \"***\"\n}"),
        ("{'password': <Secret 'a' b>, 'n': 1}", "{'password': '***', 'n': 1}"),
    ])
    func valuesOfSecretNamesAreTakenOut(_ text: String, _ shown: String) {
        #expect(usual.text(text) == shown)
        #expect(usual.text(shown) == shown, "it changes nothing the second time")
    }

    @Test(arguments: [
        "KeyError: 'password'", "{'max_tokens': 100, 'class_name': 'A', 'processname': 'b', 'tokenizer': 'x'}",
        "('bob', 42, None)", "", "'", "\\", "{'a': '", "the password was wrong", "ünïcode = 'ok'",
    ])
    func otherTextsStayAsTheyAre(_ text: String) {
        #expect(usual.text(text) == text)
    }

    /// Python shows the first line of a statement alone: what is open there is closed nowhere.
    @Test func tracebacksStayReadable() {
        let text = """
            Traceback (most recent call last):
              File "/app/token.py", line 3, in get_token
                token = client.fetch(
              File "/app/client.py", line 9, in fetch
                self.password = read(
            LoginError: {'user': 'bob', 'password': 'hunter2'} at amqp://bob:hunter2@host
            """
        let shown = """
            Traceback (most recent call last):
              File "/app/token.py", line 3, in get_token
                token = ***
              File "/app/client.py", line 9, in fetch
                self.password = ***
            LoginError: {'user': 'bob', 'password': '***'} at amqp://bob:***@host
            """
        #expect(usual.text(text) == shown)
        let plain = """
            Traceback (most recent call last):
              File "/usr/lib/python3/dist-packages/celery/app/trace.py", line 477, in trace_task
                R = retval = fun(*args, **kwargs)
                             ^^^^^^^^^^^^^^^^^^^^
              File "/app/tasks.py", line 12, in check_password
                raise ValueError(f"no {name!r}")
            ValueError: no 'secret'
            """
        #expect(usual.text(plain) == plain)
    }

    @Test func whatFailedTasksSayIsStoredWithoutSecrets() async throws {
        let history = try History(
            Fixture.settings(),
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            redact: { [usual] in usual.text($0) }
        )
        let said: CeleryMap = [
            "exception": "LoginError({'password': 'hunter2'})", "traceback": "no answer of amqp://bob:hunter2@host",
        ]
        try await history.add([Fixture.event("retried", "a", said)], now: Fixture.now)
        try await history.add([Fixture.event("failed", "a", at: Fixture.now + 1, said)], now: Fixture.now + 1)
        let task = try #require(try await history.task("a"))
        #expect(task.exception == "LoginError({'password': '***'})")
        #expect(task.traceback == "no answer of amqp://bob:***@host")
        let texts = try await history.moments("a").compactMap(\.text)
        #expect(texts == ["LoginError({'password': '***'})"])
    }

    @Test func withoutPatternsNothingIsTakenOut() {
        #expect(Redaction([]).text("{'password': 'x'}") == "{'password': 'x'}")
    }

    @Test func ownPatternsAreObeyed() {
        #expect(
            Redaction(["iban", "*_note"]).text("f(iban=DE1, my_note='x', note='y')")
                == "f(iban=***, my_note='***', note='y')"
        )
    }

    @Test func valuesAreTakenOutOfMapsAndOfTextsInThem() {
        let value: CeleryValue = ["args": ["x", ["password": ["deep": 1], "n": 1]], "text": "token=abc"]
        #expect(usual.value(value) == ["args": ["x", ["password": "***", "n": 1]], "text": "token=***"])
    }

    /// Each of these would take hours in quadratic time.
    @Test(
        .timeLimit(.minutes(5)),
        arguments: [
            "'", "\\", "\"password\": ", "password=", "{'token': {", "'a", "password:", "(", "--", "://", "a:", "\\'x",
            "password=(", "token='", "b'", "password", "aA", "=", "'password', ", "://:@",
        ]
    )
    func hostileTextsTakeLinearTime(_ piece: String) {
        let text = String(repeating: piece, count: 200_000 / piece.utf8.count)
        #expect(usual.text(text).utf8.count < 2_000_000)
    }
}
