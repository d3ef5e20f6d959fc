import CeleryProtocol
import ChardChildProcesses
import ChardIO
import Synchronization

/// Asks a Python child where its jobs are (`_child/stacks.py`). It costs nothing until somebody asks.
final class StackProbe: Sendable {
    enum Finding: Sendable {
        /// From the child's thread. There are no frames if the task's code is not running.
        case answer([TaskStack.Frame], isOnLoop: Bool)
        /// From `faulthandler`, because C code holds the GIL. The runner is the thread that serves the pool.
        case dump(StackDump, runner: String)
    }

    /// The child's first line.
    private struct Responder {
        var thread: Int32
        var runner: String
        var signal: Int32
    }

    private struct State {
        var responder: Responder?
        /// The start of a line.
        var rest: [UInt8] = []
        var answers: [UInt32: (time: MonotonicTime, finding: Finding)] = [:]
        /// Taken since the last answer.
        var sample: (time: MonotonicTime, threads: [Int32: ThreadActivity])?
        /// The output of `faulthandler`, while it writes.
        var dumpLines: [String]?
        var dump: (time: MonotonicTime, finding: Finding)?
        var callers = 0
    }

    /// Less than the second for which clients wait by default.
    static let timeout = Duration.milliseconds(750)
    private static let usualTime = Duration.milliseconds(20)
    private static let sampleInterval = Duration.milliseconds(40)

    let socket: SideSocket
    private let state = Mutex(State())

    init?() {
        guard let socket = SideSocket() else { return nil }
        self.socket = socket
    }

    /// Nil if the child has not answered in time.
    func find(_ job: UInt32, in process: Int32) async -> Finding? {
        state.withLock { state in
            read(&state)
            state.callers += 1
        }
        defer { state.withLock { Self.leave(&$0) } }
        let start = MonotonicTime.now
        let question = [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: job >> $0) }
        var isAsked = false
        while true {
            let isLast = MonotonicTime.now >= start.advanced(by: Self.timeout)
            let found = state.withLock { state -> Finding? in
                isAsked = isAsked || socket.send(question)
                read(&state)
                finishDump(process, &state)
                let found = [state.answers[job], state.dump].compactMap(\.self).first { $0.time > start }?.finding
                if found == nil, MonotonicTime.now >= start.advanced(by: Self.usualTime) {
                    dumpIfGILIsHeld(process, &state)
                }
                return found
            }
            guard found == nil, !isLast, (try? await Task.sleep(for: .milliseconds(3))) != nil else { return found }
        }
    }

    private static func leave(_ state: inout State) {
        state.callers -= 1
        if state.callers == 0 { state = State(responder: state.responder, rest: state.rest) }
    }

    private func read(_ state: inout State) {
        let received = socket.receive()
        guard !received.isEmpty else { return }
        var lines = (state.rest + received).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        state.rest = Array(lines.removeLast().prefix(1 << 20))
        for line in lines {
            if line.first != UInt8(ascii: "{") {
                state.dumpLines?.append(String(decoding: line, as: UTF8.self))
            } else if let value = try? JSONParser.parse(Array(line)) {
                take(value, &state)
            }
        }
    }

    private func take(_ value: CeleryValue, _ state: inout State) {
        if let job = value["job"]?.intValue.flatMap(UInt32.init(exactly:)) {
            let frames = (value["frames"]?.arrayValue ?? []).compactMap { frame -> TaskStack.Frame? in
                guard let parts = frame.arrayValue, parts.count == 3, let file = parts[0].stringValue else {
                    return nil
                }
                return TaskStack.Frame(file: file, line: parts[1].intValue, function: parts[2].stringValue ?? "")
            }
            state.answers[job] = (.now, .answer(frames, isOnLoop: value["on_loop"]?.boolValue == true))
            state.sample = nil
        } else if let thread = value["thread"]?.intValue, let signal = value["signal"]?.intValue {
            let runner = value["runner"]?.stringValue ?? ""
            state.responder = Responder(
                thread: Int32(clamping: thread),
                runner: runner,
                signal: Int32(clamping: signal)
            )
        }
    }

    private func dumpIfGILIsHeld(_ process: Int32, _ state: inout State) {
        guard let responder = state.responder, state.dumpLines == nil else { return }
        if let sample = state.sample, MonotonicTime.now < sample.time.advanced(by: Self.sampleInterval) { return }
        let before = state.sample?.threads
        let threads = ThreadActivity.all(in: process)
        state.sample = (.now, threads)
        // Without its handler, the signal would kill the process.
        guard let before, Self.isGILHeld(waiter: responder.thread, before: before, after: threads),
            threads[responder.thread]?.catches(responder.signal) == true,
            ThreadActivity.send(responder.signal, to: responder.thread, in: process)
        else { return }
        state.dumpLines = []
        state.sample = nil
    }

    /// The output has no last line, but the handler's end can be seen.
    private func finishDump(_ process: Int32, _ state: inout State) {
        guard let responder = state.responder, state.dumpLines?.isEmpty == false,
            ThreadActivity(of: responder.thread, in: process)?.isBusy(with: responder.signal) == false
        else { return }
        read(&state)
        state.dump = (.now, .dump(StackDump(state.dumpLines.take() ?? []), runner: responder.runner))
    }

    /// Whether no Python code has run between two samples. `faulthandler` could crash on frames that are changing.
    ///
    /// A thread that waits for the GIL wakes every 5 ms, and asks its holder to release it. A holder that runs Python
    /// code obeys, so it both uses the CPU and sleeps. A slow reply alone proves nothing on a busy machine.
    static func isGILHeld(waiter: Int32, before: [Int32: ThreadActivity], after: [Int32: ThreadActivity]) -> Bool {
        guard let first = before[waiter], let last = after[waiter], last.sleeps - first.sleeps >= 3,
            before.count == after.count
        else { return false }
        return after.allSatisfy { thread, now in
            guard thread != waiter else { return true }
            guard let then = before[thread] else { return false }
            let hasWorked = now.cpuTime - then.cpuTime > .milliseconds(1)
            // One that only waited for a core may be anywhere in Python code.
            return now.sleeps > then.sleeps ? !hasWorked : hasWorked || !now.isRunnable
        }
    }
}
