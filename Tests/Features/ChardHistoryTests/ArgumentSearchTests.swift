import CeleryProtocol
import ChardCrypto
import ChardMonitorModel
import ChardTestHistory
import Foundation
import GRDB
import Logging
import OrderedCollections
import Testing

@testable import ChardHistory

struct ArgumentSearchTests {
    private static let signatures = ["charge": ["customer_id", "note"], "ship": ["order_id", "customer_id"]]
    private static let redaction = Redaction(Redaction.usualSecrets)
    private static let uuid = "0f1e2d3c-4b5a-4978-8695-a4b3c2d1e0ff"

    private static func received(_ id: String, _ name: String, _ args: String, _ kwargs: String = "{}") -> CeleryMap {
        Fixture.event("received", id, ["name": .string(name), "args": .string(args), "kwargs": .string(kwargs)])
    }

    private static func filter(_ text: String, _ base: TaskFilter = TaskFilter()) throws -> TaskFilter {
        var filter = base
        try filter.search(for: text, redaction: redaction, signatures: signatures)
        return filter
    }

    private static func found(_ text: String, in history: History) async throws -> String {
        try await history.tasks(filter(text), after: nil, limit: 50).tasks.map(\.id).sorted().joined()
    }

    @Test func aValueMatchesOnlyAsAWholeAndUnderItsOwnName() async throws {
        let history = try Fixture.history()
        try await history.add(
            [
                Self.received("a", "charge", "(5, 'New York')"),
                Self.received("b", "ship", "(5, 55)"),
                Self.received("c", "ship", "(7,)", "{'customer_id': 5.0, 'rush': True, 'gift': None}"),
                Self.received("d", "charge", "('5', 'O\\'Brien')"),
                Self.received("e", "charge", "(-5, 'x\\', \\'customer_id\\': 5')", "{'o': {'customer_id': 5}}"),
                Self.received("f", "charge", "(UUID('\(Self.uuid)'), [1, 'a b'])", "{'key': 'x***', 'cut': 5"),
                Self.received("g", "unknown", "(5,)", "{'day': datetime.date(2026, 1, 2), 'zip': 1234}"),
            ],
            now: Fixture.now
        )
        let expected = [
            "customer_id=5": "acd", "customer_id='5'": "d", "customer_id = 55": "b", "customer_id==-5": "e",
            "order_id=5": "b", "note='New York'": "a", "note=\"New York\"": "a", "note=New": "", "note=O'Brien": "d",
            "rush=True": "c", "rush=true": "c", "rush=1": "", "gift=None": "c", "gift='None'": "",
            "customer_id=\(Self.uuid.uppercased())": "f", "note=[1,\"a b\"]": "f", "key=x***": "", "cut=5": "",
            "day=datetime.date(2026, 1, 2)": "g", "zip=01234": "", "customer_id=5, order_id=7": "c",
            "york customer_id=5": "a", "customer_id=5 customer_id=55": "", "\"note=york\"": "", "\"new=york\"": "a",
        ]
        for (text, ids) in expected { #expect(try await Self.found(text, in: history) == ids, "\(text)") }
        #expect(try await history.argumentGaps(of: Self.filter("a=1"))?.unknownNames == ["unknown"])
        #expect(try await history.argumentGaps(of: Self.filter("a=1", TaskFilter(name: "ship")))?.unknownNames == [])

        let again = Fixture.event("received", "b", at: Fixture.now + 1, ["args": "(6, 56)"])
        try await history.add([again], now: Fixture.now + 1)
        #expect(try await Self.found("customer_id=55", in: history) == "")
        #expect(try await Self.found("customer_id=56", in: history) == "b")
    }

    @Test(arguments: ["password=x", "a=1 api_key='x'", "a=", "a='open", "a=[1", String(repeating: "a=1 ", count: 9)])
    func redactedAndIncompleteConditionsAreRejected(text: String) {
        #expect(throws: PageError.self) { try Self.filter(text) }
    }

    /// With `few`, each way to run a search is chosen in turn.
    @Test(arguments: [0, 3, 30, 5000])
    func everyPlanListsTheSameTasks(few: Int) async throws {
        let history = try Fixture.history()
        let events = (0..<120).map { number in
            let fields: CeleryMap = [
                "name": number % 3 == 0 ? "ship" : "charge", "args": .string("(\(number % 2), 1)"),
                "kwargs": .string("{'n': \(number % 5)}"),
            ]
            return Fixture.event(
                "received",
                "\(number)",
                at: Fixture.now + Double(number),
                by: "w\(number % 7)",
                fields
            )
        }
        try await history.add(events, now: Fixture.now + 120)
        let cases: [(String, TaskFilter, @Sendable (Int) -> Bool)] = [
            ("customer_id=1", TaskFilter(), { $0 % 3 == 0 || $0 % 2 == 1 }),
            ("customer_id=1 n=0", TaskFilter(name: "charge"), { $0 % 3 != 0 && $0 % 10 == 5 }),
            ("n=1", TaskFilter(states: ["RECEIVED"], worker: "w2"), { $0 % 35 == 16 }),
            ("n=1", TaskFilter(to: Fixture.now + 60, order: .timestamp), { $0 % 5 == 1 && $0 < 60 }),
        ]
        for (text, base, isMatch) in cases {
            let filter = try Self.filter(text, base)
            let ids = try await history.database.read { db in
                var ids = [String]()
                var next = String?.none
                repeat {
                    let page = try TaskSelect(filter, db, few: few).page(after: next, limit: 7)
                    ids = ids + page.tasks.map(\.id)
                    next = page.next
                } while next != nil
                return ids
            }
            #expect(ids == (0..<120).reversed().filter(isMatch).map { "\($0)" }, "\(text)")
        }
    }

    @Test func anEarlierHistoryIsIndexedInTheBackgroundAndPrunedWithItsTasks() async throws {
        let history = try Fixture.history { $0.maxTasks = 2 }
        try await history.add(["a", "b"].map { Self.received($0, "charge", "(5,)") }, now: Fixture.now)
        try await history.database.write { db in
            try db.execute(sql: "DROP TABLE argument_words; DROP TABLE arguments")
            try db.execute(sql: "DELETE FROM facts WHERE name LIKE 'arguments %'; \(ArgumentIndex.schema)")
        }
        try await history.add([Self.received("c", "charge", "(5,)")], now: Fixture.now)
        #expect(try await Self.found("customer_id=5", in: history) == "c")
        #expect(try await history.argumentGaps(of: Self.filter("a=1"))?.unindexedUntil == Fixture.now)
        while try await history.prune(now: Fixture.now) {}
        #expect(try await Self.found("customer_id=5", in: history) == "bc")
        #expect(try await history.argumentGaps(of: Self.filter("a=1"))?.unindexedUntil == nil)

        try await history.add([Self.received("d", "charge", "(6,)")], now: Fixture.now)
        while try await history.prune(now: Fixture.now) {}
        #expect(try await history.tasks(Self.filter("customer_id=5"), after: nil, limit: 9).total == 1)
    }

    @Test func anEncryptedHistoryStoresOnlyKeyedHashes() async throws {
        try await Fixture.withFolder { folder in
            var file = EncryptionKeyFile()
            file.add(.random())
            try file.write(to: "\(folder)/keys")
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let history = try History(
                Fixture.settings(":memory:"),
                logger: logger,
                keys: KeyRing.load("\(folder)/keys")
            )
            try await history.add([Self.received("a", "charge", "(5,)", "{'n': 5}")], now: Fixture.now)
            #expect(try await Self.found("customer_id=5 n=5", in: history) == "a")
            let stored = try await history.database.read {
                try String.fetchOne($0, sql: "SELECT tokens FROM arguments")
            }
            let five = try #require(ArgumentValue(printed: Array("5".utf8)[...]))
            let guesses = [
                ArgumentTerm(keyword: "n".utf8, value: five), ArgumentTerm(task: "charge", position: 0, value: five),
            ]
            #expect(guesses.allSatisfy { stored?.contains($0.plainToken) == false })
        }
    }
}
