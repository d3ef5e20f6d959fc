import Foundation
import Testing

@testable import CeleryMonitor

@Suite struct PageDifferenceTests {
    /// As monitor/live.js does it.
    private static func applied(_ difference: PageDifference, to old: String) -> String {
        var pieces = old.replacing("<", with: "\u{0}<").split(separator: "\u{0}", omittingEmptySubsequences: false)
        if old.hasPrefix("<") { pieces.removeFirst() }
        return difference.parts.map { part in
            switch part {
            case .known(let from, let count): pieces[from..<from + count].joined()
            case .new(let text): text
            }
        }.joined()
    }

    private static func page(_ rows: some Sequence<Int>, note: String = "") -> String {
        "<h1>Tasks</h1>\(note)<table>"
            + rows.map { "<tr data-key=\"\($0)\"><td class=\"num\">\($0 * 7)</td><td>SUCCESS</td></tr>" }.joined()
            + "</table>"
    }

    @Test(arguments: [
        (page(1...50), page(1...50)), (page(1...50), page(6...55)), (page(1...50), page((1...50).reversed())),
        (page(1...50), page(1...50, note: "<p>José & 王小明\r\n</p>")), (page([]), page(1...3)), (page(1...3), ""),
        ("", "no tag"), ("text <b>x</b>", "other <b>x</b>"), ("<<<", "<<"),
    ])
    func itMakesTheNewPageOfTheOld(_ old: String, _ new: String) {
        #expect(Self.applied(PageDifference(from: old, to: new), to: old) == new)
    }

    @Test func anyTwoPages() {
        var random = SeededNumbers(state: 7)
        let words = ["<tr>", "<td>", "</td>", "a", "1 < 2", "<b id=1>", "<b id=2>", "é", "\r\n", "&lt;"]
        func page() -> String {
            (0..<Int.random(in: 0...40, using: &random)).map { _ in words[Int.random(in: words.indices, using: &random)]
            }.joined()
        }
        for _ in 0..<2000 {
            let old = page()
            let new = page()
            #expect(Self.applied(PageDifference(from: old, to: new), to: old) == new)
        }
    }

    @Test func whatIsAlikeCostsNextToNothing() {
        let difference = PageDifference(from: Self.page(1...50), to: Self.page(6...55))
        #expect(difference.json.utf8.count < 5 * 110)
        #expect(difference.parts.count == 4, "before, rows, new ones, after")
    }
}
