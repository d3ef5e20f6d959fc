import CeleryProtocol
import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

struct FlowRulesTests {
    private static func configuration(_ tasks: String) throws -> WorkerConfiguration {
        try WorkerConfiguration.parse("queues: {mail: {}}\ntasks:\n  mail.send: \(tasks)", environment: [:])
    }

    @Test(arguments: [
        ("{concurrency: 3}", FlowRules(TaskOptions(concurrency: ConcurrencyLimit(3)), nil)),
        (
            "{concurrency: {limit: 3, key: customer_id}}",
            FlowRules(TaskOptions(concurrency: ConcurrencyLimit(3, key: "customer_id")), nil)
        ),
        ("{unique: true}", FlowRules(TaskOptions(unique: Uniqueness()), nil)),
        (
            "{unique: {key: [a, b], while: waiting, for: 10m}}",
            FlowRules(TaskOptions(unique: Uniqueness(key: ["a", "b"], while: .waiting, for: .seconds(600))), nil)
        ),
        ("{debounce: 5s}", FlowRules(TaskOptions(debounce: Debounce(.seconds(5))), nil)),
        (
            "{debounce: {wait: 5s, key: id, at_most: 1m}}",
            FlowRules(TaskOptions(debounce: Debounce(.seconds(5), key: "id", atMost: .seconds(60))), nil)
        ),
    ])
    func rulesOfQueuesYAML(text: String, expected: FlowRules) throws {
        let settings = try Self.configuration(text).catalogue.settings(forTask: "mail.send")
        #expect(FlowRules(TaskOptions(), settings?.flow) == expected)
    }

    @Test(arguments: [
        ("{concurrency: 0}", "from 1 to 1000000"), ("{concurrency: {key: a}}", "is missing"),
        ("{concurrency: {limt: 1}}", "did you mean"), ("{unique: {while: sleeping}}", "waiting, running, period"),
        ("{unique: maybe}", "true or false"), ("{debounce: {key: a}}", "is missing"),
        ("{debounce: {wait: 5s, at_most: 1s}}", "must not be shorter"), ("{debounce: soon}", "a duration"),
    ])
    func whatIsWrongIsSaid(text: String, problem: String) {
        let error = #expect(throws: ConfigurationError.self) { try Self.configuration(text) }
        #expect("\(error as Any)".contains(problem))
    }

    @Test func theFileGoesBeforeTheTypeAndWhatWasSetBeforeBoth() throws {
        let options = TaskOptions(concurrency: ConcurrencyLimit(9), unique: Uniqueness())
        let settings = try Self.configuration("{concurrency: 3, unique: none}").catalogue.settings(forTask: "mail.send")
        let configured = FlowRules(options, settings?.flow)
        #expect(configured.concurrency?.limit == 3)
        #expect(configured.unique == nil)
        let overrides = FlowOverrides([
            "task mail.*": "{concurrency: none, unique: true}", "task mail.send": "concurrency: 5", "task x": "{",
        ])
        #expect(overrides.rules(of: "mail.send", configured).concurrency?.limit == 5, "a name goes before a pattern")
        #expect(overrides.rules(of: "mail.fetch", configured).concurrency == nil)
        #expect(overrides.rules(of: "mail.fetch", configured).unique != nil)
        #expect(overrides.rules(of: "sms.send", configured) == configured)
        #expect(overrides.rules(of: "sms.send", nil).isEmpty)
    }
}

struct FlowArgumentsTests {
    private let arguments = FlowArguments(
        args: ["a", 7],
        kwargs: ["order": ["customer": 42, "lines": [["id": 1]]], "note": .null],
        parameters: ["name", "number", "order"]
    )

    @Test func argumentsAreFoundByNamePositionAndPath() {
        #expect(arguments["name"] == "a")
        #expect(arguments["1"] == 7)
        #expect(arguments["2"] == arguments["order"])
        #expect(arguments["order.customer"] == 42)
        #expect(arguments["order.lines.0.id"] == 1)
        #expect(arguments["order.nothing"] == nil)
        #expect(arguments["9"] == nil)
    }

    @Test func keysTellValuesApart() {
        #expect(arguments.key(["order.customer", "name"]) == "order.customer=42,name=a")
        #expect(arguments.key(["missing"]) == "missing=null")
        #expect(arguments.key([]) == "")
        let long = FlowArguments(args: [.string(String(repeating: "x", count: 5000))], kwargs: [:], parameters: [])
        #expect(long.key(["0"]).utf8.count < 60)
        #expect(long.all != FlowArguments(args: ["x"], kwargs: [:], parameters: []).all)
    }

    @Test func argumentsAreTheSameByNameAndByPosition() {
        let named = FlowArguments(args: [], kwargs: ["number": 7, "name": "a"], parameters: ["name", "number"])
        let placed = FlowArguments(args: ["a", 7], kwargs: [:], parameters: ["name", "number"])
        #expect(named.all == placed.all)
        #expect(named.all != FlowArguments(args: ["a", 8], kwargs: [:], parameters: ["name", "number"]).all)
    }
}

struct PauseTests {
    private static func overrides(_ pauses: Pause...) -> FlowOverrides {
        FlowOverrides(
            Dictionary(
                uniqueKeysWithValues: pauses.map {
                    ("pause \($0.id)", String(decoding: JSONWriter.bytes($0.value), as: UTF8.self))
                }
            )
        )
    }

    private static func isPaused(
        _ overrides: FlowOverrides,
        _ task: String,
        queue: String = "q",
        now: Int64 = 0,
        _ kwargs: CeleryMap = [:]
    ) -> Bool {
        overrides.pause(of: task, in: queue, at: now) { FlowArguments(args: [], kwargs: kwargs, parameters: []) } != nil
    }

    @Test func theLogHasNoArgumentValues() {
        let pause = Pause(task: "push", arguments: ["api_key": "Quince41", "to": "ann"], reason: "Quince41 has leaked")
        #expect(Self.overrides(pause).summary == "paused: tasks push with api_key=***, to=*** (ID \(pause.id))")
    }

    @Test func aSharedKeyKeepsValuesThatJoinTheirDelimiters() {
        let values = KeyedLine.values(of: "a=\u{301}1\u{D4E},b=2")
        #expect(Array(values.utf8) == Array("\u{301}1\u{D4E},2".utf8))
    }

    @Test func aPauseHoldsWhatMeetsAllOfItsConditions() {
        let overrides = Self.overrides(Pause(queue: "q", task: "mail.*", arguments: ["customer": "42"]))
        #expect(Self.isPaused(overrides, "mail.send", ["customer": 42]))
        #expect(Self.isPaused(overrides, "mail.send", ["customer": "42"]))
        #expect(!Self.isPaused(overrides, "mail.send", ["customer": 43]))
        #expect(!Self.isPaused(overrides, "mail.send"))
        #expect(!Self.isPaused(overrides, "sms.send", ["customer": 42]))
        #expect(!Self.isPaused(overrides, "mail.send", queue: "other", ["customer": 42]))
    }

    @Test func aPauseEnds() {
        let pause = Pause(task: "a", until: Timestamp(microsecondsSince1970: 1000))
        #expect(Self.isPaused(Self.overrides(pause), "a", now: 999))
        #expect(!Self.isPaused(Self.overrides(pause), "a", now: 1000))
        #expect(Self.overrides(pause).holds(pause: pause.id, at: 999))
        #expect(!Self.overrides(pause).holds(pause: pause.id, at: 1000))
    }

    @Test func aWholeQueueIsNotPausedByMessage() {
        let overrides = Self.overrides(Pause(queue: "q", reason: "\"quoted\"\n", who: "anna"))
        #expect(overrides.isPaused(queue: "q", at: 0))
        #expect(!overrides.isPaused(queue: "r", at: 0))
        #expect(!Self.isPaused(overrides, "a"))
        #expect(overrides.pauses.first?.reason == "\"quoted\"\n")
    }
}

struct FlowLineTests {
    @Test(arguments: [
        FlowLine.limit(task: "a b", key: "x=1\ty"), .limit(task: "a", key: ""), .pause("1234"), .stray(7),
        .overflow(task: "a b"), .overflow(task: ""),
    ])
    func aLineIsReadAsItWasWritten(line: FlowLine) { #expect(FlowLine(line.text) == line) }
}
