import CeleryProtocol
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

/// Language 2 reads a definition as it appears or rejects it. Language 1 reads it as released.
struct DefinitionLanguageTests {
    private func read(_ steps: String, _ language: ProcessDefinition.Language = .second) throws -> ProcessDefinition {
        let text = "process: p\nversion: 1.0.0\ninput: {n: int}\nsteps:\n  \(steps)\n"
        return try DefinitionFile.read(text, file: "p.yaml", language: language)
    }

    private func arguments(_ list: String, _ language: ProcessDefinition.Language) throws -> CeleryValue? {
        guard case .task(let task) = try read("a: {task: t, args: \(list)}", language).steps[0].work else {
            return .none
        }
        return task.args?.fixedValue
    }

    private func expectProblem(_ steps: String, _ reason: String) {
        let error = #expect(throws: DefinitionProblems.self) { try read(steps) }
        let lastLine = 5 + steps.count { $0 == "\n" }
        #expect(
            error?.problems.contains { $0.text.contains(reason) && $0.line == lastLine } == true,
            "\(error?.description ?? "")"
        )
    }

    @Test func scalarsFollowTheirLanguage() throws {
        let list = "[NO, on, 12:30, 2026-03-01, 0.10, 1e3, 0x1F, -5, ~, True, '012', !!str 5, 1.2.3]"
        #expect(
            try arguments(list, .second) == [
                "NO", "on", "12:30", "2026-03-01", 0.1, 1000.0, 31, -5, nil, true, "012", "5", "1.2.3",
            ]
        )
        #expect(
            try arguments(list, .first) == [
                false, true, 750, .date("2026-03-01"), 0.1, "1e3", 31, -5, nil, true, "012", "5", "1.2.3",
            ]
        )
        #expect(
            try arguments(
                "[!!timestamp 2026-03-01, 99999999999999999999, \"{{ '{{' }}\", '{\"a\": {\"b\": 1}}']",
                .second
            )
                == [.date("2026-03-01"), .bigInt("99999999999999999999"), "{{", "{\"a\": {\"b\": 1}}"]
        )
    }

    @Test(arguments: [
        ("a: {task: t, args: [012]}", "012 is ambiguous"), ("a: {task: t, args: [1_000]}", "ambiguous"),
        ("a: {task: t, args: [0b11]}", "ambiguous"), ("a: {task: t, args: [12e3456]}", "ambiguous"),
        ("a: {task: t, retries: 010}", "in plain digits"), ("a: {task: t, kwargs: {n:1}}", "a value is missing"),
        ("a: {task: 'shop.{{input.n}}'}", "a.task cannot contain a template"),
        ("a: {task: t, queue: '{{input.n}}'}", "a.queue cannot contain a template"),
        ("a: {task: t, undo: {task: u, queue: '${QUEUE}'}}", "undo.queue cannot contain a template"),
        ("a: {process: '{{input.n}}'}", "a.process cannot contain a template"),
        ("a: {approval: '{{input.n}}'}", "cannot contain a template"),
        ("a: {approval: {role: '{{input.n}}'}}", "role cannot contain a template"),
        ("a: {wait: {signal: 'paid-{{input.n}}'}}", "signal cannot contain a template"),
        ("a: {task: t, kwargs: {'{{input.n}}': 1}}", "a key cannot contain a template"),
        ("a: {task: t, queue: null}", "cannot be null"), ("a: {approval: true}", "cannot be true"),
        ("a: {task: 't '}", "whitespace"), ("a: {process: a b}", "letters, digits"),
        ("a: {wait: 1h, within: 2h}", "within has no effect"),
        ("a: {wait: {until: '{{input.n}}', within: 2h}}", "within has no effect"),
        ("a: {approval: {within: 1h}, within: 2h}", "also set inside approval"),
        ("a: {wait: {signal: s, within: 1h}, within: 2h}", "also set inside wait"),
        ("a: {wait: {until: 2h}}", "must be a time"), ("a: {wait: {until: 30}}", "must be a time"),
        ("a: {task: t, backoff: 5s}", "backoff has no effect without retries"),
        ("a: {task: t, each: input.n}", "each must be a list"),
        ("a: {task: t, each: 'x{{input.n}}'}", "each must be a list"),
        ("a: {task: t, args: '{{input.n}}, 2'}", "args must be a list"),
        ("a: {process: p, input: [1]}", "input must be a map"),
        ("a: {task: t, args: ['{% if x %}']}", "{% … %} is not supported"),
        ("a: {task: t, args: ['{# x #}']}", "not supported"),
        ("a: {task: t, args: ['${input.n}']}", "double braces"),
        ("a: {task: t, args: ['{b.result}']}", "double braces"),
        ("a: {task: !env T}", "the YAML tag !env"), ("a: {task: t, when: ! '{{input.n}}'}", "the YAML tag ! "),
        ("a: {task: t, when: \"'{{input.n}} > 1'\"}", "a quoted string is not a condition"),
        ("a: {task: t, when: \"{{input.n}} == 'a' or 'b'\"}", "a quoted string is not a condition"),
        ("a:\n    task: t\n    kwargs:\n      n: 1\n      m: [1, 007]", "007 is ambiguous"),
        ("loop: {task: t}\n  loop-user: {task: t, args: ['{{loop.result}}']}\n  -a: {task: t}", "minus sign"),
        ("loop: {task: t}", "reserved"),
    ])
    func onlyLanguageOneAccepts(_ steps: String, _ reason: String) throws {
        expectProblem(steps, reason)
        #expect(try read(steps, .first).language == .first)
    }

    @Test(arguments: [
        ("a: {wait: '{{input.n}}s'}", "not a template"), ("a: {wait: 30m1h}", "positive duration"),
        ("a: {wait: 1h30}", "positive duration"),
        ("a: {process: p, version: '{{input.n}}'}", "cannot contain a template"),
        ("a: {task: t, no_retry: E}", "no_retry has no effect without retries"),
        ("a: {task: t, retries: 1, no_retry: '*'}", "remove retries"),
        ("a: {task: t, retries: 1, no_retry: 'A, B'}", "invalid error"),
        ("b: {task: t}\n  a: {task: t, catch: {Card*: b}}", "invalid error"),
        ("a: {task: t, catch: b}", "must map errors"),
        ("b: {task: t}\n  a: {task: t, optional: true, catch: {'*': b}}", "optional has no effect"),
        ("a: {task: t, repeat: {max: 3}}", "needs the key until"),
        ("a: {task: t, repeat: {until: 'true'}}", "needs the key max"),
        ("a: {task: t, repeat: {until: 'true', max: 0}}", "from 1 to 10000"), ("a: {first: [b, b]}", "two or more"),
        ("a: {fail: [x]}", "must be a message"), ("a: {fail: x, within: 1s}", "within has no effect"),
        ("a: {wait: 1s, idempotent: true}", "unknown key idempotent"),
        ("a: {task: t}\nfinally:\n  b: {task: t, undo: {task: u}}", "would never run"),
        ("a: {task: t}\nfinally:\n  a: {task: t}", "two steps named a"),
        ("a: {task: t}\nfinally:\n  b: {task: t, after: c}", "unknown step c"),
        ("a: {task: t}\n---", "a second YAML document"), ("a: {task: t, args: ['{{ 1 / 0 }}']}", "division by zero"),
        ("a: {task: t, args: ['{{- input.n }}']}", "whitespace control"), ("a: {<<: 5, task: t}", "<< needs a map"),
        ("a: &a {task: t}\n  *a : 1", "needs quotes"), ("a: &a {task: t, args: [[*a:1]]}", "needs quotes"),
    ])
    func rejects(_ steps: String, _ reason: String) { expectProblem(steps, reason) }

    @Test func aBlockDoesNotChangeTheTypeSilently() throws {
        let error = #expect(throws: DefinitionProblems.self) { try read("a: {task: t}\noutput: >\n  {{ input.n }}") }
        #expect(error?.description.contains("use >- or |-") == true)
        #expect(try read("a: {task: t}\noutput: >-\n  {{\n  input.n }}").output == .path(TemplatePath("input.n")))
    }

    @Test func aDefaultCannotBeCalculated() throws {
        let text = "process: p\nversion: 1.0.0\ninput: {id: {default: '{{process.id}}'}}\nsteps: {a: {task: t}}"
        let error = #expect(throws: DefinitionProblems.self) { try DefinitionFile.read(text, file: "p.yaml") }
        #expect(error?.description.hasPrefix("p.yaml:3: input.id.default cannot refer") == true)
        #expect(try DefinitionFile.read(text, file: "p.yaml", language: .first).inputs == [ProcessInput("id", .any)])
    }

    @Test func mergesWorkBesideAsterisks() throws {
        let definition = try read(
            """
            a: &base {task: t, retries: 3, queue: one, undo: &undo {task: u}}
              b: {queue: two, <<: [*base, {retries: 9, priority: 1}], args: ["{{ input.n * 2 }}: x"], catch: {"*": c}}
              c: {task: t, undo: {<<: *undo, queue: three}}
            """
        )
        #expect(definition["b"]?.retries == 3)
        let args = try Template(["{{ input.n * 2 }}: x"])
        #expect(definition["b"]?.work == .task(TaskDefinition("t", args: args, queue: "two", priority: 1)))
        #expect(definition["c"]?.undo == TaskDefinition("u", queue: "three"))
    }

    @Test(arguments: ["k: *l39", "? *l39\n: 1", "? [*l39]\n: 1"])
    func nestedAliasesAreBounded(_ last: String) {
        let levels = (1..<40).map { "l\($0): &l\($0) [*l\($0 - 1), *l\($0 - 1)]" }
        let text = (["l0: &l0 [x]"] + levels + [last]).joined(separator: "\n")
        #expect(throws: DefinitionProblems.self) { try DefinitionFile.read(text, file: "p.yaml") }
    }

    @Test func deepNestingIsRejected() {
        for text in [String(repeating: "[", count: 200_000), String(repeating: "- ", count: 100_000)] {
            #expect(throws: DefinitionProblems.self) { try DefinitionFile.read(text, file: "p.yaml") }
        }
    }

    @Test func windowsFilesAreRead() throws {
        let windows = "\u{FEFF}" + DefinitionFileTests.order.replacing("\n", with: "\r\n")
        #expect(
            try DefinitionFile.read(windows, file: "a")
                == (try DefinitionFile.read(DefinitionFileTests.order, file: "b"))
        )
    }

    @Test(arguments: [
        ("1h30m", 5_400_000), ("1w 1d", 691_200_000), ("1.5s", 1500), ("1m5ms", 60_005), ("90", 90_000), ("1M", nil),
        ("1h1h", nil), ("-1s", nil), ("", nil), ("h", nil), ("9999w", nil),
    ])
    func durations(_ text: String, _ milliseconds: Int?) { #expect(TimeSpan.read(text) == milliseconds) }

    @Test func theSchemaDescribesEveryKeyOfTheReader() throws {
        let schema = try JSONParser.parse(JSONWriter.bytes(DefinitionSchema.document))
        #expect(schema == DefinitionSchema.document)
        #expect(schema["required"] == ["process", "version", "steps"])
        for kind in StepKind.allCases {
            let step = schema["definitions"]?[kind.rawValue]
            #expect(step?["required"] == [.string(kind.rawValue)])
            for key in kind.keys { #expect(step?["properties"]?[key.name]?["description"]?.stringValue?.last == ".") }
        }
        #expect(schema["definitions"]?["task"]?["properties"]?["repeat"]?["required"] == ["until", "max"])
    }
}
