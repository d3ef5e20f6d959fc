import CeleryProtocol
import Foundation
import OrderedCollections
import Testing

@testable import ChardDurableProcesses

struct ExpressionTests {
    private static let values: CeleryValue = [
        "price": .decimal("99.50"), "free": .decimal("0.00"), "huge": .decimal("1E+999999"),
        "nan": .double(.nan), "inf": .double(.infinity), "decimalNaN": .decimal("NaN"),
        "decimalInf": .decimal("-Infinity"), "least": .int(.min),
        "noon": .datetime("2026-03-01T12:00:00+00:00"), "berlin": .datetime("2026-03-01T13:00:00+01:00"),
        "day": .date("2026-03-01"), "opens": .time("09:30:00"), "id": .uuid("7f0c1a526d5f4a539a5e0c1f3f1f2b11"),
        "input": ["x": "DE", "n": 5, "nothing": nil, "rate": 0.14, "a-b": 1, "bytes": .bytes([1])],
        "my-step": ["result": [["id": 3]]], "2fa": ["result": 1], "none": ["result": 2], "1": ["status": "done"],
        "not": ["result": 4], "skipped": ["result": nil],
    ]

    private static func lookup(in values: CeleryValue) -> Template.Lookup {
        { path throws(TemplateError) in try values.value(at: [path.root] + path.keys, of: path) }
    }

    private func evaluate(_ source: String, in values: CeleryValue = values) throws(TemplateError) -> CeleryValue {
        try Template(.string("{{ \(source) }}")).value(Self.lookup(in: values))
    }

    @Test func resultsAreThoseOfJinja() throws {
        let url = try #require(Bundle.module.url(forResource: "Fixtures/expressions.json", withExtension: nil))
        let fixture = try JSONParser.parse(Array(try Data(contentsOf: url)))
        let cases = try #require(fixture["cases"]?.arrayValue)
        #expect(cases.count > 400)
        for item in cases {
            let source = try #require(item["source"]?.stringValue)
            let result = Result { () throws(TemplateError) in try evaluate(source, in: fixture["values"] ?? .null) }
            #expect((try? result.get()) == item["value"], "\(source) gave \(result)")
        }
    }

    @Test(
        arguments: [
            // Money.
            ("price * 0.19", .decimal("18.9050")), ("price * (1 + 0.14)", .decimal("113.4300")),
            ("(1 + input.rate) * price", .decimal("113.4300")), ("3 * 0.1 * price", .decimal("29.850")),
            ("'0.3' | decimal == 0.1 + 0.2", true), ("[0.1, 0.2, free] | sum", .decimal("0.30")),
            ("(price * 0.19) | round(2)", .decimal("18.90")),
            ("(price * 0.19) | round(2, 'half_up')", .decimal("18.91")),
            ("2.675 | round(2)", 2.68), ("-price // 7", .decimal("-15")), ("-price % 7", .decimal("5.50")),
            ("price * 10000000000000000000000000000001", .decimal("995000000000000000000000000000099.50")),
            ("not free", true), ("free == 0", true), ("price in [99.5]", true), ("price == '99.50'", false),
            ("huge > 1e308", true), ("huge < inf", true), ("free / 3", .decimal("0.00")),
            // NaN and infinity.
            ("nan == nan or nan < 1 or nan >= 1 or decimalNaN <= price", false), ("nan != nan", true),
            ("inf + 1", .double(.infinity)), ("(nan * 2) ~ ' ' ~ -inf", "NaN -Infinity"),
            ("decimalNaN + 1", .decimal("NaN")), ("decimalInf | abs", .decimal("Infinity")),
            ("decimalInf < least", true), ("inf | round(2)", .double(.infinity)),
            // Times and UUIDs.
            ("noon == berlin", true), ("day < noon < '2026-03-01T12:00:01Z'", true), ("day == '2026-03-01'", true),
            ("noon > '2026-03-01T12:30:00+01:00'", true), ("noon == 'soon'", false), ("opens < '10:00'", true),
            ("[noon, day] | min", .date("2026-03-01")), ("'x-' ~ id", "x-7f0c1a52-6d5f-4a53-9a5e-0c1f3f1f2b11"),
            ("id == '7F0C1A52-6D5F-4A53-9A5E-0C1F3F1F2B11'", true),
            ("id in ['7f0c1a526d5f4a539a5e0c1f3f1f2b11']", true),
            // Paths as released.
            ("my-step.result.0.id", 3), ("input . a-b", 1), ("2fa.result + none.result", 3), ("1.status", "done"),
            ("not.result", 4), ("not not.result", false), ("skipped.result.a.0", nil), ("input.n - 1", 4),
            // Null and undefined.
            ("input.nothing | default(1)", 1), ("skipped.result.a | default(1)", 1),
            ("skipped.result.a is defined", false),
            ("input.nothing is defined", true), ("1 if false", nil), ("input.nothing ~ true ~ [1]", "true[1]"),
            ("1 in input.nothing", false), ("true == 1", false), ("null is none", true),
        ] as [(String, CeleryValue)]
    )
    func evaluates(_ source: String, _ expected: CeleryValue) throws { #expect(try evaluate(source) == expected) }

    @Test(arguments: [
        ("price / free", "division by zero"), ("1e308 * 10", "overflow"), ("huge + 1", "overflow"),
        ("huge | int", "overflow"), ("huge | float", "overflow"), ("inf | int", "not a finite number"),
        (Array(repeating: "least", count: 6).joined(separator: " * "), "more than 100 digits"),
        ("input.x | int", "not a finite number"), ("input.x * 2", "cannot calculate str * int"),
        ("input.nothing > 1", "default"), ("noon < 'soon'", "cannot compare datetime with str"),
        ("input.n-1", "put spaces around -"), ("input.typo is none", "there is no key 'typo'"),
        ("input.n ** 2", "powers"), ("input.x.lower()", "function calls"), ("1 && 2", "use 'and'"),
        ("input.x | title", "unknown filter 'title'"), ("input.n is odd", "unknown test 'odd'"),
        ("input.x | map('upper')", "map(attribute="), ("input.n | round(1, 'up')", "half_up"),
        ("{{input.n}} > 1", "cannot be nested"), ("{'a': 1, 'a': 2}", "same key twice"),
        (String(repeating: "[", count: 60), "nested deeper"), (String(repeating: "-", count: 600) + "1", "too long"),
        ("'\(String(repeating: "x", count: 10_001))'", "too long"),
        ("1" + String(repeating: " | abs", count: 600), "too long"),
    ])
    func fails(_ source: String, _ reason: String) {
        let error = #expect(throws: TemplateError.self) { try evaluate(source) }
        #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
    }

    @Test func theLargestExpressionsFitTheStack() throws {
        #expect(try evaluate("input.n" + String(repeating: " + 1", count: 490)) == 495)
        #expect(try evaluate("input.n" + String(repeating: " | abs", count: 490)) == 5)
        #expect(try evaluate(String(repeating: "(", count: 49) + "1" + String(repeating: ")", count: 49)) == 1)
    }

    @Test func onlyValuesThatAreBuiltAreLimited() throws {
        let list = [CeleryValue](repeating: 0, count: ExpressionLimits.items + 1)
        let values: CeleryValue = ["list": .array(list), "text": .string(String(repeating: "x", count: 9 << 20))]
        for source in ["list", "list | default([])", "list if text else []", "[list][0]"] {
            let result = try #require(try evaluate(source, in: values).arrayValue)
            let isShared = result.withUnsafeBufferPointer { one in
                list.withUnsafeBufferPointer { $0.baseAddress == one.baseAddress }
            }
            #expect(isShared, "\(source) copied the list")
        }
        for source in ["list + [1]", "text ~ text", "text + text", "list | join(text)"] {
            let error = #expect(throws: TemplateError.self) { try evaluate(source, in: values) }
            #expect(error?.description.hasSuffix("build it in a task") == true)
        }
    }

    @Test func everyReferenceIsListed() throws {
        let template = try Template("{{ a.result['k'][b.result] | default(c.result.0) if d.result.x is defined }}")
        #expect(
            template.paths.map(\.description) == [
                "{{a.result.k}}", "{{b.result}}", "{{c.result.0}}", "{{d.result.x}}", "{{d.result}}",
            ]
        )
    }

    @Test(arguments: [
        ("'{{input.x}}' == 'DE'", true), ("\"{{input.x}}-{{input.n}}\" == 'DE-5'", true),
        ("'{{input.n}}' == '5'", true),
        ("'{{ input.nothing | default('a') }}' == 'a'", true), ("{{ input.n > 4 and price < 100 }}", true),
        ("{{price}} > 1000", false), ("{{free}}", false), ("{{input.x}} | length + 1 == 3", true),
        ("({{input.n}} and 2) == true", true), (#"'a\' == "a\""#, true), ("+5 == 5. and 1e1 == 10", true),
    ])
    func conditions(_ text: String, _ expected: Bool) throws {
        #expect(try Condition(text).isTrue(Self.lookup(in: Self.values)) == expected)
    }

    @Test func languageOneEvaluatesAsReleased() throws {
        let find = Self.lookup(in: Self.values)
        #expect(try Template(legacy: "x-{{id}} {% a %}").value(find) == "x-7f0c1a526d5f4a539a5e0c1f3f1f2b11 {% a %}")
        #expect(try !Condition(legacy: "'{{input.x}}' == 'DE'").isTrue(find))
        #expect(try Condition(legacy: "{{free}} and 012 == 12").isTrue(find))
        // This failed the step before.
        #expect(try Condition(legacy: "{{price}} < 1000").isTrue(find))
    }

    @Test func randomExpressionsNeverCrash() {
        var random = SeededNumbers(seed: 39)
        let atoms =
            (Self.values.mapValue?.keys.map { $0 } ?? [])
            + ["0", "-1", "0.0", "5e-324", "1e308", "9223372036854775807", "''", "'1e99999'", "[]", "input.bytes"]
        let operators = ["+", "-", "*", "/", "//", "%", "~", "<", "==", "in", "or", "if"]
        let noise = Array("{}[]().,:|'\"\\-e_ 0é%#")
        func pick<Item>(_ items: [Item]) -> Item { items[Int.random(in: items.indices, using: &random)] }
        func source(_ depth: Int) -> String {
            switch depth == 0 ? 0 : pick([0, 1, 1, 1, 2, 3, 4]) {
            case 0: pick(atoms)
            case 1: "(\(source(depth - 1)) \(pick(operators)) \(source(depth - 1)))"
            case 2: "[\(source(depth - 1)), \(source(depth - 1))][\(source(0))]"
            case 3: "\(source(depth - 1)) | \(pick(Filter.allCases).rawValue)"
            default: "\(source(depth - 1)) | \(pick(["round", "default", "sum", "join", "int"]))(\(source(0)))"
            }
        }
        var successes = 0
        for round in 0..<4000 {
            var text = Array("{{ \(source(2)) }}")
            if round % 3 == 0 { text[pick(Array(text.indices))] = pick(noise) }
            if round % 7 == 0 { text.removeLast(pick(Array(text.indices))) }
            if (try? Template(.string(String(text))).value(Self.lookup(in: Self.values))) != nil { successes += 1 }
            _ = try? Condition(String(text.dropFirst(round % 2 * 2))).isTrue(Self.lookup(in: Self.values))
        }
        #expect(successes > 500)
    }
}
