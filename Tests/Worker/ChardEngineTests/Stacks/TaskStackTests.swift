import CeleryProtocol
import ChardChildProcesses
import Testing

@testable import ChardEngine

struct TaskStackTests {
    private static let libraries = "/venv/lib/python3.12/site-packages"

    private func frame(_ file: String, _ function: String) -> TaskStack.Frame {
        TaskStack.Frame(file: file, line: 1, function: function)
    }

    @Test(arguments: ["/srv/celery", "/venv/lib/python3.12/site-packages/shop"])
    func outerFramesAreLeftOutAndTheAppsAreMarked(folder: String) {
        let frames = [
            frame("\(Self.libraries)/chard_worker/_child/pools/exclusive.py", "run_next"),
            frame("\(Self.libraries)/celery/app/trace.py", "trace_task"),
            frame("\(Self.libraries)/celery/app/trace.py", "__protected_call__"),
            frame("\(folder)/tasks.py", "charge"),
            frame("\(Self.libraries)/requests/api.py", "post"),
            frame("/usr/lib/python3.12/socket.py", "readinto"),
        ]
        let stack = TaskStack(python: frames, packages: ["shop"])
        #expect(stack.frames.map(\.function) == ["charge", "post", "readinto"])
        #expect(stack.frames.map(\.isApp) == [true, false, false])
        #expect(TaskStack(reply: .map(stack.fields())) == stack)
        #expect(TaskStack(python: Array(frames[...1]), packages: []).frames.map(\.function) == ["trace_task"])
        #expect(TaskStack(python: [], packages: []).frames.isEmpty)
    }

    @Test func aReplyMayHoldAnything() {
        let odd: CeleryValue = ["file": "a\u{1B}[2J.py", "line": "one", "function": "f"]
        let stack = TaskStack(reply: ["frames": [1, ["file": 2], odd], "note": 3])
        #expect(stack == TaskStack(frames: [TaskStack.Frame(file: "a [2J.py", line: nil, function: "f")]))
        #expect(TaskStack(reply: ["frames": "chard:1:unknown"]).note?.contains("encrypted") == true)
    }

    @Test func aDumpIsSplitIntoThreads() {
        let dump = StackDump([
            "  File \"/lost.py\", line 1 in before_any_header",
            "Current thread 0x00007f01 (most recent call first):", "  <no Python frame>", "",
            "Thread 0x00007f02 [python] (most recent call first):",
            "  File \"/app/gr\\xf6\\xdfe.py\", line ??? in \\u4e2d", "  File \"<chard job>\", line 8 in <lambda>",
        ])
        #expect(Array(dump.threads.keys) == ["7f02"])
        #expect(dump.frames(ofJob: 1031)?.last == TaskStack.Frame(file: "/app/größe.py", line: nil, function: "中"))
        #expect(dump.frames(ofJob: 8) == nil)
    }

    @Test func framesAreDumpedOnlyWhileNoPythonCodeRuns() {
        func isHeld(waiterSleeps: Int = 8, isRunnable: Bool, sleeps: Int, cpu: Duration) -> Bool {
            let start = ThreadActivity(isRunnable: false, sleeps: 0, cpuTime: .zero)
            let after: [Int32: ThreadActivity] = [
                1: ThreadActivity(isRunnable: isRunnable, sleeps: sleeps, cpuTime: cpu),
                2: ThreadActivity(isRunnable: false, sleeps: waiterSleeps, cpuTime: .zero),
            ]
            return StackProbe.isGILHeld(waiter: 2, before: [1: start, 2: start], after: after)
        }
        #expect(isHeld(isRunnable: true, sleeps: 0, cpu: .milliseconds(40)), "computing in C")
        #expect(isHeld(isRunnable: false, sleeps: 0, cpu: .zero), "blocked in C")
        #expect(isHeld(isRunnable: false, sleeps: 8, cpu: .microseconds(200)), "waiting for the GIL too")
        #expect(!isHeld(isRunnable: true, sleeps: 4, cpu: .milliseconds(20)), "sharing the GIL")
        #expect(!isHeld(isRunnable: true, sleeps: 0, cpu: .zero), "waiting for a core")
        #expect(!isHeld(waiterSleeps: 0, isRunnable: true, sleeps: 0, cpu: .milliseconds(40)), "not asked for the GIL")
    }
}
