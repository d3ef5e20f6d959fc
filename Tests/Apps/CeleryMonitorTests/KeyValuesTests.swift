import CeleryProtocol
import Foundation
import OrderedCollections
import Testing

@testable import CeleryMonitor

struct KeyValuesTests {
    private func rows(_ values: KeyValues?) -> [String] {
        values?.valuePairs.map { "\($0.valueKey ?? "")=\($0.valueText)" } ?? []
    }

    @Test(arguments: [
        (#"{'id': 7, 'name': 'José O\'Neil', 'vip': True}"#, ["id=7", "name=José O'Neil", "vip=True"]),
        (#"{"a": {"b": "x\n\u00e9", "c": [1, 2]}, "d": {}}"#, ["a.b=x\né", "a.c=[1, 2]", "d={}"]),
        ("{'zip': '04109', 'note': '', 'token': ***}", [#"zip="04109""#, #"note="""#, "token=***"]),
        (
            "{'day': datetime.date(2026, 1, 2), 'by': <User: a, b>}",
            ["day=datetime.date(2026, 1, 2)", "by=<User: a, b>"]
        ),
        ("{'a': 1, 'b': 'cut...', ...}", ["a=1", "b=cut...", "=..."]),
        ("{'a': [1, {'b': 'cu", ["a=[1, {b: cu}]"]),
        (#"{'path': 'C:\new', 1: {2, 3}}"#, [#"path=C:\new"#, "1=[2, 3]"]),
        ("42", ["=42"]), ("not a repr, really", ["=not a repr, really"]), ("{}", []), ("()", []), ("", []),
    ])
    func textsBecomePairs(text: String, pairs: [String]) { #expect(rows(KeyValues(text: text)) == pairs) }

    @Test func positionalArgumentsAreNumbered() {
        #expect(rows(KeyValues(args: "(1, 'a')", kwargs: "{'b': None}")) == ["arg 1=1", "arg 2=a", "b=None"])
        #expect(KeyValues(args: "()", kwargs: "{}") == nil)
    }

    @Test func aLongListHasARowPerElement() {
        let line = CeleryValue.map(["sku": .string("FERN-185"), "count": .int(2)])
        let pairs = rows(KeyValues(value: .map(["lines": .array(Array(repeating: line, count: 5))])))
        #expect(pairs.count == 5 && pairs.last == "lines[4]={sku: FERN-185, count: 2}")
    }

    @Test func theLineIsEscaped() {
        let line = KeyValues.line(args: "('<b>',)", kwargs: "{'<i>': 1}")
        #expect(line == #"<span class="pair">&lt;b&gt;</span> <span class="pair"><i>&lt;i&gt;</i> 1</span>"#)
    }

    @Test(arguments: ["[", "{'a': ", "1, ", "x", "'", ")", "{:", "\\"])
    func hugeAndDeepTextsAreBounded(piece: String) {
        let text = "[" + String(repeating: piece, count: 20_000)
        #expect(rows(KeyValues(text: text)).joined().utf8.count < 50_000)
        #expect(KeyValues.line(text: text).utf8.count < 2000)
    }

    @Test func omittedValuesAreCounted() {
        let values = KeyValues(value: .array((0..<1000).map { .int($0) }))
        #expect(values?.valuePairs.count == 100 && values?.valuesOmitted == "900 more values are not shown")
    }
}
