import Mustache
import Testing

@testable import CeleryMonitor

/// Templates find in a node what they would find in the model itself.
@Suite struct TemplateNodeTests {
    private enum Colour { case red }

    private struct Leaf {
        var name: String
        var note: String?
        var isSet = true
    }

    private struct Model {
        var text = "a<b"
        var number = 7
        var share = 0.5
        var colour = Colour.red
        var missing: Leaf?
        var leaf: Leaf? = Leaf(name: "one", note: "n")
        var leaves = [Leaf(name: "x"), Leaf(name: "y", isSet: false)]
        var words = ["p", "q"]
        var none: [Leaf] = []
        var table = ["k": "v"]
        var part = "substring".prefix(3)
    }

    @Test(arguments: [
        ("{{text}} {{{text}}} {{number}} {{share}} {{colour}} {{part}}", "a&lt;b a<b 7 0.5 red sub"),
        ("{{#leaf}}{{name}}{{note}}{{number}}{{/leaf}}{{leaf.name}}", "onen7one"),
        ("{{#missing}}no{{/missing}}{{^missing}}yes{{/missing}}{{missing.name}}", "yes"),
        ("{{#leaves}}{{name}}{{#isSet}}!{{/isSet}}{{#note}}no{{/note}}{{/leaves}}", "x!y"),
        ("{{#words}}{{.}},{{/words}}{{^empty(words)}}some{{/empty(words)}}", "p,q,some"),
        ("{{^none}}none{{/none}}{{#empty(none)}}empty{{/empty(none)}}{{table.k}}{{nothing}}", "noneemptyv"),
    ])
    func fieldsAreFound(template: String, text: String) throws {
        let template = try MustacheTemplate(string: template)
        #expect(template.render(TemplateNode(Model())) == text)
        #expect(template.render(Model()) == text)
    }
}
