import CeleryProtocol
import Testing

@testable import ChardDurableProcesses

struct TemplateTests {
    private static let values: CeleryValue = [
        "input": ["amount": 1500, "name": "ann", "tags": ["a", "b"], "none": nil, "deep": ["list": [["id": 7]]]],
        "check": ["result": "b"],
    ]

    private func find(_ path: TemplatePath) throws(TemplateError) -> CeleryValue {
        try (Self.values[path.root] ?? .null).value(at: path.keys, of: path)
    }

    @Test func aTemplateAloneKeepsItsType() throws {
        let template = try Template([
            "{{input.amount}}", "{{ input.deep.list.0.id }}", "for {{input.name}}: {{input.amount}}{{input.none}}",
            ["k": "{{input.tags}}"], 3,
        ])
        #expect(try template.value(find) == [1500, 7, "for ann: 1500", ["k": ["a", "b"]], 3])
        #expect(template.paths.map(\.description).first == "{{input.amount}}")
    }

    @Test(arguments: [
        ("{{input.amuont}}", "there is no key 'amuont'; the keys are amount, name"),
        ("{{input.tags.2}}", "no index 2 in a list of length 2"),
        ("{{input.name.first}}", "no key 'first' in a value of type str"),
    ])
    func saysWhatIsMissing(_ text: String, _ reason: String) throws {
        let template = try Template(.string(text))
        let error = #expect(throws: TemplateError.self) { try template.value(find) }
        #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
    }

    @Test(arguments: ["{{", "{{}}", "{{a b}}", "{{a.}}", "{{ {{a}} }}", "x {{a"])
    func rejects(_ text: String) { #expect(throws: TemplateError.self) { try Template(.string(text)) } }

    @Test(arguments: [
        ("{{input.amount}} > 1000", true), ("{{input.amount}} > 1500", false), ("{{input.amount}} >= 1500.0", true),
        ("{{input.amount}} == 1500.0", true), ("not {{input.none}}", true), ("{{input.none.deeper}} == null", true),
        ("{{check.result}} in ['a', \"b\"]", true), ("{{check.result}} not in {{input.tags}}", false),
        ("'nn' in {{input.name}} and {{input.amount}} < 2000 or false", true), ("false and false or true", true),
        ("false and (false or true)", false), ("not false and false", false), ("{{input.name}} < 'bob'", true),
        ("-1 < .5", true),
        ("'amount' in {{input.deep}}", false), ("{{input.tags}}", true), ("[] == []", true), ("not not 1", true),
    ])
    func conditionsHold(_ text: String, _ expected: Bool) throws {
        #expect(try Condition(text).isTrue(find) == expected)
    }

    @Test(arguments: [
        ("", "ends too early"), ("1 >", "ends too early"), ("amount > 1", "put strings in quotes"),
        ("1 2", "unexpected '2'"),
        ("(1", "ends too early"), ("'a", "no closing quote"), ("1 = 1", "use == to compare"), ("{{a", "expected '}}'"),
        ("1 not 2", "unexpected '2'"),
        (String(repeating: "(", count: 200), "nested deeper"), (String(repeating: "1 and ", count: 1000), "too long"),
    ])
    func rejectsCondition(_ text: String, _ reason: String) {
        let error = #expect(throws: TemplateError.self) { try Condition(text) }
        #expect(error?.description.contains(reason) == true, "\(error?.description ?? "")")
    }

    @Test func typesThatCannotBeComparedAreAnError() throws {
        let condition = try Condition("{{input.name}} > 5")
        let error = #expect(throws: TemplateError.self) { try condition.isTrue(find) }
        #expect(error?.description.hasPrefix("cannot compare str with int") == true)
    }
}
