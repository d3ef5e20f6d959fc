import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardTestHistory
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

/// A retry must not send display placeholders as arguments.
@Suite struct MaskedArgumentsTests {
    private func refusal(_ kwargs: String, moments: [TaskMoment] = []) -> String? {
        var task = TaskRecord(id: "a", timestamp: 1)
        task.name = "n"
        task.args = "()"
        task.kwargs = kwargs
        do { _ = try TaskRepetition(task, stored: nil, moments: moments) } catch { return ActionRunner.text(error) }
        return nil
    }

    @Test func workersCompareTheTextWithTheBody() {
        let args: [CeleryValue] = [[1, 2.5]]
        let kwargs: CeleryMap = ["a": "it's", "b": nil]
        let real = (args, kwargs)
        #expect(!MaskedArguments.differ(args: "[(1, 2.5)]", kwargs: #"{'b': None, 'a': 'it\'s'}"#, from: real))
        #expect(MaskedArguments.differ(args: "([1, 2.5],)", kwargs: "{'a': 'other', 'b': None}", from: real))
        #expect(MaskedArguments.differ(args: "([1, 2.5],)", kwargs: "{}", from: real))
        #expect(!MaskedArguments.differ(args: "([...],)", kwargs: "{}", from: real), "the monitor cannot read it")
    }

    @Test func theHistoryKeepsTheWorkersReport() async throws {
        let history = try Fixture.history()
        let mark: CeleryMap = ["type": .string(MaskedArguments.eventType), "uuid": "a"]
        try await history.add([Fixture.event("failed", "a"), mark, Fixture.event("failed", "b")], now: Fixture.now)
        let masked = try await history.moments("a")
        let plain = try await history.moments("b")
        #expect(refusal("{'card': '4111'}", moments: masked)?.contains("kwargsrepr") == true)
        #expect(refusal("{'card': '4111'}", moments: plain) == nil)
    }

    @Test(arguments: ["'xxxx-4111'", "['<hidden>']", "'[Filtered]'", "'REDACTED'", "'••••'", "'***'", "'a...'", "b'a'"])
    func refusalsNameTheRemedy(value: String) {
        #expect(refusal("{'a': \(value)}")?.contains("result_extended") == true)
    }

    @Test(arguments: ["hidden", "<p>Hi</p>", "<id@example.org>", "a masked ball", "xxl", ""])
    func ordinaryValuesAreRetried(value: String) {
        #expect(refusal("{'a': '\(value)'}") == nil)
    }
}
