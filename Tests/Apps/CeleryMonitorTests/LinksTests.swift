import CeleryProtocol
import ChardTestHistory
import ChardWeb
import Foundation
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

/// The escaping of names and values in URLs and JSON.
@Suite struct LinksTests {
    /// Mustache does not percent-encode, so a template must not append a value to a URL.
    @Test func templatesPutAddressesInWhole() throws {
        let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appending(
            path: "../../../monitor/pages"
        )
        let files = try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil)
        #expect(files.count > 20)
        let address = /(?:href|src|action|formaction)="(?:\{\{prefix\}\})?([^"]*)"/
        for file in files {
            let text = try String(contentsOf: file, encoding: .utf8)
            for match in text.matches(of: address) where match.1.dropFirst().contains("{{") {
                Issue.record("\(file.lastPathComponent): \(match.0)")
            }
        }
    }

    @Test(arguments: ["com.acme.Tasks#sum", "a&b=c", "a+b", "50%", "who?", "a/b", "x y", "ü"])
    func namesComeBackAsTheyAre(_ name: String) async throws {
        var task = TaskRecord(id: name, state: "SUCCESS", timestamp: 1)
        task.name = name
        let line = TaskLine(task, now: 1)
        let site = try await OfflineMonitor()
        try await site.hear([Fixture.event("succeeded", "a", at: Format.now, ["name": .string(name)])])
        let page = try await site.show(TaskDetailPage.self, ["id": "a"])
        let query = try #require(page.description.firstMatch(of: #/href="/tasks\?([^"]*)">All with this name/#)).1
        #expect(FormFields.decode(String(query)).map(\.value) == [name])
        #expect(FormFields.plain(line.path.dropFirst("/tasks/".count).utf8, plusIsSpace: false) == name)
    }

    @Test(arguments: [
        ("/", "/chard/"), ("/tasks?x=1", "/chard/tasks?x=1"), ("/chardonnay", "/chard/chardonnay"), ("/chard", nil),
        ("/chard/tasks", nil), ("/chard?x", nil), ("*", nil), (nil, nil),
    ])
    func aPrefixThatAProxyHasTakenAwayIsThereAgain(_ path: String?, _ expected: String?) {
        #expect(OwnPath.completed(path, prefix: "/chard") == expected)
        #expect(OwnPath.completed(path, prefix: "") == nil)
    }

    @Test func jsonIsReadByEverybody() throws {
        let value: CeleryValue = [
            "a": [.double(.nan), .double(.infinity), 1.5], "b": ["c": .double(-.infinity)], "d": "NaN",
        ]
        let text = String(decoding: StrictJSON.bytes(value), as: UTF8.self)
        #expect(text == #"{"a": ["NaN", "Infinity", 1.5], "b": {"c": "-Infinity"}, "d": "NaN"}"#)
        #expect(StrictJSON.bytes([1, "x"]) == Array(#"[1, "x"]"#.utf8))
    }
}
