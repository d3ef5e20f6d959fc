import CeleryProtocol
@testable import ChardDurableProcesses
import ChardTestSettings
import Testing

@testable import ChardEngine

/// Copies of a message that are here at the same time.
struct RunningTasksTests {
    @Test func ofCopiesOnlyTheLaterOnesWait() throws {
        let running = RunningTasks()
        let copies = try (0..<3).map { _ in TestRun.make(try .sample { $0.id = "one" }) }
        let other = TestRun.make(try .sample { $0.id = "two" })
        for run in copies + [other] { running.insert(run) }
        #expect(running.twin(of: copies[0]) == nil)
        #expect(running.twin(of: copies[1]) === copies[0])
        #expect(running.twin(of: other) == nil)
        running.remove(copies[0])
        #expect(!running.contains(copies[0]))
        #expect(running.twin(of: copies[1]) == nil)
        #expect(running.twin(of: copies[2]) === copies[1])
        // A free place is taken again, by a run that is later all the same.
        let last = TestRun.make(try .sample { $0.id = "two" })
        running.insert(last)
        #expect(running.twin(of: other) == nil)
        #expect(running.twin(of: last) === other)
    }
}
