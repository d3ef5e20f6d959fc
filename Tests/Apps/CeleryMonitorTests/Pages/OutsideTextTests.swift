import CeleryProtocol
import CeleryWorker
import ChardTestHistory
import ChardTestRandom
import Foundation
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

/// Text from tasks stays text in all of the monitor's outputs, also next to combining and prefixing characters.
struct OutsideTextTests {
    /// Each special character is followed or preceded by a word that marks it as ours.
    private static let markup = ClusteredText.samples(around: "<>\"'", mixtures: 0).map { "QQ\($0)QQ" }

    /// Whether the page has one of the samples as it was sent.
    private func hasMarkup(_ page: String, of text: String) -> Bool {
        let bytes = Data(page.utf8)
        return text.utf8.split(separator: UInt8(ascii: " ")).contains { bytes.range(of: Data($0)) != nil }
    }

    @Test func pagesAndTheirPartialsEscapeIt() async throws {
        let site = try await OfflineMonitor()
        let time = Format.now - 60
        let text = Self.markup.joined(separator: " ")
        let name = "QQ\u{D4E}<QQ QQ\"\u{301}QQ"
        try await site.hear([
            Fixture.event("received", "a", at: time, ["name": .string(name), "args": .string(text), "kwargs": "{}"]),
            Fixture.event("started", "a", at: time),
            Fixture.event("failed", "a", at: time, ["exception": .string(name), "traceback": .string(text)]),
        ])

        let pages = [
            try await site.show(TasksPage.self),
            try await site.show(TaskDetailPage.self, ["id": "a"]),
            try await site.show(TaskNamePage.self, ["name": name]),
        ]
        for page in pages.map(\.description) {
            #expect(Data(page.utf8).range(of: Data("QQ\u{D4E}&lt;QQ".utf8)) != nil, "the page lacks the task")
            #expect(!hasMarkup(page, of: text))
        }
    }

    @Test func drawingsEscapeIt() {
        for text in Self.markup {
            #expect(!hasMarkup(Sparkline.svg([1, 2], label: text), of: text))
            #expect(!hasMarkup(GraphLabel(text).svg(x: 0, y: 0), of: text))
        }
    }

    @Test func aCellOfCSVDoesNotEndEarly() {
        for text in ClusteredText.samples(around: "\",\r\n") {
            let cell = Array(CSV.line([text]).utf8).dropLast(2)
            let quote = UInt8(ascii: "\"")
            #expect(cell.first == quote && cell.last == quote)
            #expect(!Array(cell.dropFirst().dropLast()).replacing([quote, quote], with: []).contains(quote))
        }
    }

    @Test func aLabelOfAMetricDoesNotEndEarly() throws {
        for text in ClusteredText.samples(around: "\"\\\n") {
            // Prometheus has the same three escapes as JSON.
            let quoted = Array(PrometheusText.labels([("a", text)]).dropFirst("a=".count))
            #expect(try JSONParser.parse(quoted).stringValue.map { Array($0.utf8) } == Array(text.utf8))
        }
    }

    @Test func noPartOfASecretKeyIsShown() {
        let redaction = Redaction(Redaction.usualSecrets)
        for text in ClusteredText.samples(around: "=, ") {
            #expect(redaction.key("to=\(text),api_key=\(text)Quince").utf8.firstRange(of: "Quince".utf8) == nil)
        }
    }

    @Test func aWithheldTracebackHasNoLineAfterACarriageReturn() {
        let traceback = "Traceback (most recent call last):\n  File \"a.py\", line 1\r\nValueError: Quince41"
        #expect(!Redaction.withheld(traceback, "traceback").contains("Quince"))
    }
}
