import CeleryProtocol
import ChardTestHistory
import Foundation
import OrderedCollections
import Testing

@testable import CeleryMonitor

/// What the pages say about the tasks in the history.
struct TaskPagesTests {
    private let site: OfflineMonitor
    private let start = Date().timeIntervalSince1970 - 60

    init() async throws { site = try await OfflineMonitor() }

    private func begun(_ id: String, _ name: String, _ args: String, after seconds: Double = 0) -> [CeleryMap] {
        let fields: CeleryMap = ["name": .string(name), "args": .string(args), "kwargs": "{}"]
        return [
            Fixture.event("received", id, at: start + seconds, fields),
            Fixture.event("started", id, at: start + seconds + 1),
        ]
    }

    private func succeeded(_ id: String, _ args: String, after seconds: Double = 0) -> [CeleryMap] {
        begun(id, "shop.echo", args, after: seconds)
            + [Fixture.event("succeeded", id, at: start + seconds + 2, ["result": "1", "runtime": 1.0])]
    }

    private func failed(_ id: String, _ message: String, after seconds: Double = 0) -> [CeleryMap] {
        let exception = CeleryValue.string("ValueError('\(message)')")
        return begun(id, "shop.fail", "('\(message)',)", after: seconds)
            + [Fixture.event("failed", id, at: start + seconds + 2, ["exception": exception])]
    }

    @Test func aSearchCountsByStateAndItsChipsNarrowIt() async throws {
        try await site.hear((0..<3).flatMap { succeeded("good-\($0)", "('needle \($0)',)") })
        try await site.hear(failed("bad", "needle broke") + failed("other", "hay") + succeeded("more", "('hay',)"))
        let page = try await site.show(TasksPage.self, query: "q=needle")
        #expect(page.rows.count == 4)
        #expect(try page.first("a", with: ">Succeeded <").text == "Succeeded 3")
        let chip = try page.first("a", with: ">Failed <")
        #expect(chip.text == "Failed 1")
        let link = chip.values(of: "href")[0]
        #expect(link.contains("state=failed"))
        #expect(try await site.show(TasksPage.self, query: link).values(of: "data-key") == ["bad"])
    }

    @Test func aTaskIsFoundByAPrefixOfItsIDWithTheChosenColumns() async throws {
        let id = "0f1e2d3c-4b5a-4978-8695-a4b3c2d1e0ff"
        try await site.hear(failed(id, "<b>broke</b>") + failed("other", "hay"))
        let page = try await site.show(TasksPage.self, query: "id=\(id.prefix(13))&cols=name&cols=exception")
        #expect(page.rows == [["", "shop.fail", "ValueError('<b>broke</b>')"]])
    }

    @Test func anInvalidFilterIsExplainedAndTheFormKeepsItsValues() async throws {
        let page = try await site.show(TasksPage.self, query: "name=shop.*&runtime=long&from=yesterday")
        let note = try page.section("No matching tasks").text
        #expect(note.contains("from must be a time") && note.contains("yesterday"))
        #expect(try page.first("label", with: "name=\"name\"").values(of: "value") == ["shop.*"])
    }

    @Test func eachAttemptHasARowWithItsWaitAndItsRun() async throws {
        let retried = Fixture.event("retried", "a", at: start + 2, ["exception": "Retry()"])
        try await site.hear(begun("a", "shop.echo", "()") + [retried] + succeeded("a", "()", after: 3))
        let timeline = try await site.show(TaskDetailPage.self, ["id": "a"]).first("table", with: "class=\"run\"")
        #expect(timeline.rows.map { $0[1] } == ["retried", "succeeded"])
        let classes = try timeline.first("tr", with: "data-key=\"attempt-2\"").values(of: "class")
        #expect(classes.filter { $0.hasPrefix("run-bar ") } == ["run-bar is-waiting", "run-bar is-succeeded"])
    }

    @Test func onlyAnOperatorIsOfferedActions() async throws {
        try await site.hear(failed("bad", "broke") + begun("running", "shop.echo", "()"))
        let pages: [(any Page.Type, [String: String])] = [
            (OverviewPage.self, [:]), (FailuresPage.self, [:]), (TasksPage.self, [:]),
            (TaskDetailPage.self, ["id": "running"]),
        ]
        for (page, parameters) in pages {
            for role in [Role.viewer, .operator_] {
                let forms = try await site.show(page, parameters, as: role).all("form", with: "method=\"post\"")
                #expect(forms.flatMap { $0.all("button") }.isEmpty == (role == .viewer), "\(page.path) for \(role)")
            }
        }
    }

    @Test func theOverviewListsFailuresByTaskAndByCause() async throws {
        try await site.hear(failed("bad", "the disk is full") + succeeded("good", "()"))
        let page = try await site.show(OverviewPage.self)
        #expect(page.figures["Workers online"] == "1")
        #expect(page.figures["Failures"] == "50 %")
        let failing = try page.section("Failing and slow tasks").rows.map { Array($0.prefix(3)) }
        #expect(failing.contains(["shop.fail", "1", "1"]))
        let causes = try page.section("Failures by cause").rows.map { Array($0.prefix(2)) }
        #expect(causes == [["shop.fail", "ValueError('the disk is full')"]])
    }

    @Test func workersAreSortedByTheChosenColumn() async throws {
        try await site.hear(failed("bad", "broke") + Fixture.run("good", "shop.echo", at: start, by: "a@first"))
        let link = try await site.show(WorkersPage.self).first("th", with: ">Failed<").values(of: "href")[0]
        #expect(link.contains("sort=failed"))
        let page = try await site.show(WorkersPage.self, query: link)
        #expect(page.all("th", with: "aria-sort").map(\.text) == ["Failed"])
    }
}
