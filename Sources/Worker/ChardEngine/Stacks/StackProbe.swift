import CeleryProtocol
import ChardChildProcesses
import ChardIO
import Synchronization

/// Asks a Python child for the stacks of its jobs (`_child/stacks.py`). It costs nothing until a stack is requested.
final class StackProbe: Sendable {
    enum Finding: Sendable {
        /// The reply of the child's responder thread. There are no frames if the task's code is not running.
        case answer([TaskStack.Frame], isOnLoop: Bool)
        /// The output of `faulthandler`, because C code holds the GIL. `runner` is the thread that serves the pool.
        case dump(StackDump, runner: String)
    }

    /// The child's thread that replies to requests, as the child's first line describes it.
    private struct Responder {
        var thread: Int32
        /// The identifier of the thread that serves the pool.
        var runner: String
        /// The signal that makes `faulthandler` write the stacks.
        var signal: Int32

        init?(_ line: CeleryValue) {
            guard let thread = line["thread"]?.intValue, let signal = line["signal"]?.intValue else { return nil }
            self.thread = Int32(clamping: thread)
            self.signal = Int32(clamping: signal)
            runner = line["runner"]?.stringValue ?? ""
        }
    }

    private struct State {
        var responder: Responder?
        /// The start of a line whose end has not arrived.
        var partialLine: [UInt8] = []
        var replies: [UInt32: (time: MonotonicTime, finding: Finding)] = [:]
        /// The activity of the child's threads, sampled since its last reply.
        var sample: (time: MonotonicTime, threads: [Int32: ThreadActivity])?
        /// The output of `faulthandler`, while it writes.
        var dumpLines: [String]?
        var dump: (time: MonotonicTime, finding: Finding)?
        var callers = 0
    }

    /// How long a request may take. It is less than the second for which clients wait by default.
    static let timeout = Duration.milliseconds(750)
    /// After this time without a reply, the probe checks whether C code holds the GIL.
    private static let usualTime = Duration.milliseconds(20)
    private static let maxLineLength = 1 << 20
    private static let sampleInterval = Duration.milliseconds(40)
    private static let pollInterval = Duration.milliseconds(3)
    /// How often a thread that waits for the GIL must have slept between two samples.
    private static let minSleepsOfWaiter = 3
    /// A thread that has used more CPU time between two samples has worked.
    private static let maxIdleCPUTime = Duration.milliseconds(1)

    let socket: SideSocket
    private let state = Mutex(State())

    init?() {
        guard let socket = SideSocket() else { return nil }
        self.socket = socket
    }

    /// Requests the stack of a job. Returns nil if the child has not replied in time.
    func find(_ job: UInt32, in process: Int32) async -> Finding? {
        state.withLock { state in
            readSocket(into: &state)
            state.callers += 1
        }
        defer { state.withLock { Self.leave(&$0) } }

        let start = MonotonicTime.now
        // The request is the job's number in big-endian order.
        let request = [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: job >> $0) }
        var isSent = false
        while true {
            let isLast = MonotonicTime.now >= start.advanced(by: Self.timeout)
            let finding = state.withLock { state in
                isSent = isSent || socket.send(request)
                return poll(for: job, in: process, since: start, state: &state)
            }
            if finding != nil || isLast { return finding }
            guard (try? await Task.sleep(for: Self.pollInterval)) != nil else { return nil }
        }
    }

    /// Reads what the child has written, and returns a reply or a dump that is newer than `start`.
    private func poll(
        for job: UInt32,
        in process: Int32,
        since start: MonotonicTime,
        state: inout State
    ) -> Finding? {
        readSocket(into: &state)
        finishDump(in: process, state: &state)
        if let reply = state.replies[job], reply.time > start { return reply.finding }
        if let dump = state.dump, dump.time > start { return dump.finding }
        if MonotonicTime.now >= start.advanced(by: Self.usualTime) { dumpIfGILIsHeld(in: process, state: &state) }
        return nil
    }

    /// Ends a request, and drops all replies after the last one.
    private static func leave(_ state: inout State) {
        state.callers -= 1
        if state.callers == 0 { state = State(responder: state.responder, partialLine: state.partialLine) }
    }

    private func readSocket(into state: inout State) {
        let received = socket.receive()
        guard !received.isEmpty else { return }
        let bytes = state.partialLine + received
        var lines = bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        state.partialLine = Array(lines.removeLast().prefix(Self.maxLineLength))
        for line in lines {
            if line.first != UInt8(ascii: "{") {
                state.dumpLines?.append(String(decoding: line, as: UTF8.self))
            } else if let value = try? JSONParser.parse(Array(line)) {
                handle(value, state: &state)
            }
        }
    }

    /// Handles a JSON line, which is a reply or the description of the responder.
    private func handle(_ value: CeleryValue, state: inout State) {
        if let job = value["job"]?.intValue.flatMap(UInt32.init(exactly:)) {
            let frames = (value["frames"]?.arrayValue ?? []).compactMap(Self.frame)
            let isOnLoop = value["on_loop"]?.boolValue ?? false
            state.replies[job] = (.now, .answer(frames, isOnLoop: isOnLoop))
            state.sample = nil
        } else if let responder = Responder(value) {
            state.responder = responder
        }
    }

    /// Decodes `[file, line, function]`.
    private static func frame(_ value: CeleryValue) -> TaskStack.Frame? {
        guard let parts = value.arrayValue, parts.count == 3, let file = parts[0].stringValue else { return nil }
        return TaskStack.Frame(file: file, line: parts[1].intValue, function: parts[2].stringValue ?? "")
    }

    /// Samples the child's threads, and signals `faulthandler` if two samples show that C code holds the GIL.
    private func dumpIfGILIsHeld(in process: Int32, state: inout State) {
        guard let responder = state.responder, state.dumpLines == nil else { return }
        if let sample = state.sample, MonotonicTime.now < sample.time.advanced(by: Self.sampleInterval) { return }
        let before = state.sample?.threads
        let threads = ThreadActivity.all(in: process)
        state.sample = (.now, threads)
        guard let before, Self.isGILHeld(waiter: responder.thread, before: before, after: threads) else { return }

        // Without its handler, the signal would kill the process.
        guard let activity = threads[responder.thread], activity.catches(responder.signal) else { return }
        guard ThreadActivity.send(responder.signal, to: responder.thread, in: process) else { return }
        state.dumpLines = []
        state.sample = nil
    }

    /// Completes a dump when the signal handler has returned. The output itself has no last line.
    private func finishDump(in process: Int32, state: inout State) {
        guard let responder = state.responder, let lines = state.dumpLines, !lines.isEmpty else { return }
        guard let activity = ThreadActivity(of: responder.thread, in: process) else { return }
        guard !activity.isBusy(with: responder.signal) else { return }
        readSocket(into: &state)
        state.dump = (.now, .dump(StackDump(state.dumpLines.take() ?? []), runner: responder.runner))
    }

    /// Whether no Python code has run between two samples. `faulthandler` could crash on frames that are changing.
    ///
    /// A thread that waits for the GIL wakes every 5 ms, and asks its holder to release it. A holder that runs Python
    /// code obeys, so it both uses the CPU and sleeps. A slow reply alone proves nothing on a busy machine.
    static func isGILHeld(waiter: Int32, before: [Int32: ThreadActivity], after: [Int32: ThreadActivity]) -> Bool {
        guard let first = before[waiter], let last = after[waiter] else { return false }
        guard last.sleeps - first.sleeps >= minSleepsOfWaiter, before.count == after.count else { return false }
        return after.allSatisfy { thread, now in
            guard thread != waiter else { return true }
            guard let then = before[thread] else { return false }
            let hasWorked = now.cpuTime - then.cpuTime > maxIdleCPUTime
            let hasSlept = now.sleeps > then.sleeps
            if hasSlept { return !hasWorked }
            // A thread that only waited for a core may be anywhere in Python code.
            return hasWorked || !now.isRunnable
        }
    }
}
