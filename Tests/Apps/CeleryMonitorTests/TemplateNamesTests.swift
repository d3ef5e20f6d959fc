import Foundation
import Mustache
import Testing

@testable import CeleryMonitor

struct TemplateNamesTests {
    private static func sources() throws -> [String: String] {
        let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appending(path: "../../../monitor/pages")
        return try Templates.sources(in: root.standardized.path)
    }

    private static func model<P: Page>(of page: P.Type) -> Any.Type { P.Model.self }

    @Test func everyNameIsInTheModelAndEveryTemplateIsUsed() throws {
        var names = TemplateNames(try Self.sources())
        let surroundings = Templates.Surroundings.self
        for page in Routes.pages { names.check(page.template, [surroundings, Self.model(of: page)]) }
        names.check("login", [surroundings, LoginEndpoints.Model.self])
        names.check("error", [surroundings, PageHandler.ErrorModel.self])
        names.check("missing", [surroundings, PageHandler.Missing.self])
        names.check("layout", [Templates.Frame.self])
        for problem in names.problems.sorted() { Issue.record("\(problem)") }
        let unused = Set(names.sources.keys).subtracting(names.visited)
        #expect(unused.isEmpty, "no page uses \(unused.sorted())")
    }

    @Test func linesHaveAtMost120Characters() throws {
        let long = try Self.sources().filter { $0.value.split(separator: "\n").contains { $0.count > 120 } }.keys
            .sorted()
        #expect(long == [])
    }

    private struct Row {
        var cell: String?
        var computed: String { "" }
    }

    private struct Model {
        var title: String
        var rows: [Row]
        var first: Row?
    }

    @Test(arguments: [
        ("{{#rows}}{{cell}}{{title}}{{>part}}{{/rows}}{{first.cell}}{{^empty(rows)}}{{/empty(rows)}}", 0),
        ("{{titel}}", 1), ("{{#rows}}{{cel}}{{/rows}}", 1), ("{{#rows}}{{computed}}{{/rows}}", 1),
        ("{{^rows}}{{cell}}{{/rows}}", 1), ("{{>part}}", 1), ("{{>missing}}", 1), ("{{first.title}}", 1),
        ("{{#empty(row)}}{{/empty(row)}}", 1), ("{{first}}", 1),
        ("{{<card}}{{$body}}{{#rows}}{{cell}}{{/rows}}{{/body}}{{/card}}{{title}}", 0),
        ("{{<card}}{{$body}}{{cell}}{{/body}}{{/card}}", 1), ("{{<card}}{{$bdy}}{{/bdy}}{{/card}}", 1),
    ])
    func mistakesAreFound(template: String, count: Int) {
        var names = TemplateNames(["page": template, "part": "{{{cell}}}", "card": "{{$body}}{{/body}}"])
        names.check("page", [Model.self])
        #expect(names.problems.count == count)
    }

    @Test(arguments: [
        ("<tr>\n  <td>\n    {{a}}\n  </td>\n</tr>\n", "<tr><td>{{a}}</td></tr>"),
        ("<b>a</b>\n  <i>b</i>\n  c", "<b>a</b> <i>b</i> c"),
        ("<div id=\"a\"\n  class=\"b\">\n  c\n</div>", "<div id=\"a\" class=\"b\">c</div>"),
        ("<ul>\n  {{#a}}\n    <li>b</li>\n  {{/a}}\n</ul>", "<ul>{{#a}}<li>b</li>{{/a}}</ul>"),
        ("a\n{{#b}}<li>c</li>{{/b}}{{! d }}\n  e", "a{{#b}}<li>c</li>{{/b}}{{! d }}e"),
        ("<p>\r\n  <pre>a\r\n b</pre>\r\n</p>", "<p><pre>a\n b</pre></p>"),
        ("a\n{{#b}}\n  c\n{{/b}}\nd", "a {{#b}}c {{/b}}d"),
        ("<p>\n  <textarea>a:\n  b\n\nc</textarea>\n</p>", "<p><textarea>a:\n  b\n\nc</textarea></p>"),
    ])
    func linesAreJoined(source: String, joined: String) { #expect(TemplateSource.joined(source) == joined) }

    @Test func anIndentedPartialDoesNotIndentItsValues() throws {
        var library = MustacheLibrary()
        try library.register(TemplateSource.joined("<div>\n  {{>code}}\n</div>\n"), named: "page")
        try library.register(TemplateSource.joined("<pre>{{text}}</pre>\n"), named: "code")
        #expect(library.render(["text": "a\n b\n"], withTemplate: "page") == "<div><pre>a\n b\n</pre></div>")
    }
}
