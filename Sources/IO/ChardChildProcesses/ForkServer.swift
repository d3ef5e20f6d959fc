import CChardReactor
import ChardIO
import ChardSystemCalls
import Foundation
import Glibc
import Synchronization

/// A child process that forks further processes on request, so that they share the memory of a loaded program.
///
/// Orders go to its descriptor 3 as nine bytes: the kind, the number of a fork, and an argument. A fork order carries
/// the new process's socket. The server replies in frames, and so do its forks on their own sockets. One thread serves
/// all of these sockets, and every callback runs on it.
///
/// The server may be busy for a long time, so signalling a fork and noticing its exit do not depend on it. The server
/// and each fork lead a process group, which is killed if this process dies.
package final class ForkServer: Sendable {
    package typealias Callbacks = FramedChild.Callbacks

    /// The kind of a fork order. Other kinds mean what the server's owner defines.
    private static let forkOrder: UInt8 = 1
    /// How long the server gets to report an exit before /proc is read.
    private static let reportDelay = Duration.milliseconds(100)

    /// The first byte of the server's own frames. Other frames go to `onFrame`.
    private enum Report: UInt8 {
        /// The fork's number and its pid.
        case forked = 0xF1
        /// The fork's number and its exit code, or the negated signal.
        case exited = 0xF2
        /// Before `exited`: the fork's number and the most KiB that it had resident.
        case peak = 0xF3
    }

    private struct State {
        var socket: Int32
        var process: ChildProcess?
        var forks: [UInt32: Fork] = [:]
        /// Whether the thread must rebuild its list of sockets.
        var hasChanged = false
        var lastNumber: UInt32 = 0
        var isKilled = false
        var sparesSubprocesses = false
        var groups: [GroupKillOnExit] = []
    }

    private let state: Mutex<State>
    private let waker = Waker()
    private let outOfMemory = OutOfMemoryWatch.shared

    /// Starts the server. It is killed when this process ends.
    package init(_ request: SpawnRequest, threadName: String, _ callbacks: Callbacks) throws(ProcessError) {
        guard let (own, other) = Descriptors.socketPair() else {
            throw ProcessError("creating a socket for \(request.program)", code: errno)
        }
        Descriptors.setNonblocking(own)
        state = Mutex(State(socket: own))
        let thread = Thread { [self] in
            ThreadName.set(threadName)
            live(request, own: own, other: other, callbacks)
        }
        // Frames are decoded on this thread and may be deeply nested.
        thread.stackSize = 8 << 20
        thread.start()
    }

    package var pid: Int32? { state.withLock { $0.process?.pid } }

    package var isRunning: Bool { state.withLock { $0.socket >= 0 } }

    /// Orders a new process. `argument` tells it what to do.
    ///
    /// - Parameter side: Its other end is the first thing that the process receives.
    package func fork(_ argument: UInt32, side: SideSocket? = nil, _ callbacks: Callbacks) throws(ProcessError) -> Fork
    {
        guard let (own, other) = Descriptors.socketPair() else {
            throw ProcessError("creating a socket for a child process", code: errno)
        }
        defer { Descriptors.close(other) }
        Descriptors.setNonblocking(own)
        side?.pass(over: own)
        let fork = try state.withLock { state throws(ProcessError) in
            state.lastNumber &+= 1
            let fork = Fork(number: state.lastNumber, socket: own, server: self, callbacks)
            guard Self.send(Self.forkOrder, fork.number, argument, descriptor: other, to: state.socket) else {
                throw ProcessError("requesting a child process", code: errno)
            }
            state.forks[fork.number] = fork
            state.hasChanged = true
            return fork
        }
        waker.wake()
        return fork
    }

    /// Sends an order that is not a fork order. A server that takes no more orders is killed.
    package func order(_ kind: UInt8, _ argument: UInt32 = 0) {
        let isFull = state.withLock { !Self.send(kind, 0, argument, to: $0.socket) && errno == EAGAIN }
        if isFull { kill() }
    }

    /// Closes the server's input, which asks it to exit.
    ///
    /// - Parameter sparingSubprocesses: Whether the programs that it has started survive an orderly exit.
    package func close(sparingSubprocesses: Bool = false) {
        state.withLock { state in
            state.sparesSubprocesses = sparingSubprocesses
            if state.socket >= 0 { shutdown(state.socket, Int32(SHUT_WR)) }
        }
    }

    /// Kills the server. Its forks die with it.
    package func kill() {
        let process = state.withLock { state in
            state.isKilled = true
            return state.process
        }
        process?.kill(SIGKILL, group: true)
        // It may have joined another group.
        process?.kill(SIGKILL)
    }

    /// Sends a signal to the server alone.
    package func signal(_ signal: Int32) { state.withLock(\.process)?.kill(signal) }

    /// Signals a fork that has not ended. The server reports an exit as soon as it has reaped the process, long before
    /// the kernel can use the pid again.
    func signal(_ pid: Int32, _ number: Int32) {
        guard pid != self.pid else { return number == SIGKILL ? kill() : signal(number) }
        if number == SIGKILL { Glibc.kill(-pid, number) }
        Glibc.kill(pid, number)
    }

    /// A fork has output that its socket did not take.
    func hasOutput() {
        state.withLock { $0.hasChanged = true }
        waker.wake()
    }

    private static func send(
        _ order: UInt8,
        _ number: UInt32,
        _ argument: UInt32,
        descriptor: Int32 = -1,
        to socket: Int32
    ) -> Bool {
        let bytes =
            [order]
            + [number, argument].flatMap { word in [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: word >> $0) } }
        return chard_send_descriptor(socket, bytes, bytes.count, descriptor) == bytes.count
    }

    // MARK: The thread

    private func live(_ request: SpawnRequest, own: Int32, other: Int32, _ callbacks: Callbacks) {
        let end: FramedChild.End
        var death = ProcessDeath()
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        do {
            let process = try spawn(request, other)
            serve(process, socket: own, &buffer, callbacks)
            process.kill(SIGKILL, group: !state.withLock(\.sparesSubprocesses))
            let status = process.wait()
            end = .ended(status)
            let peak = process.peakKiB.load(ordering: .relaxed)
            death.peakMemory = peak > 0 ? peak * 1024 : nil
            death.isOutOfMemory =
                status == .signal(SIGKILL) && !state.withLock(\.isKilled) && outOfMemory.explainsKill()
        } catch {
            end = .notStarted(error)
        }
        let forks = state.withLock { state in
            Descriptors.close(state.socket)
            state.socket = -1
            // As in Celery, programs that tasks have left running survive an orderly exit.
            let hasCrashed =
                if case .ended(.code) = end { state.forks.values.contains { $0.pid != state.process?.pid } } else {
                    true
                }
            for group in exchange(&state.groups, with: []) { group.close(killing: hasCrashed) }
            defer { state.forks = [:] }
            return state.forks.values
        }
        // First, so that no new fork is ordered from this server.
        callbacks.onEnd(end)
        for fork in forks {
            death.isOfParent = fork.pid != pid
            fork.knownDeath.withLock { $0 = death }
            fork.end(end, &buffer)
        }
    }

    private func spawn(_ request: SpawnRequest, _ socket: Int32) throws(ProcessError) -> ChildProcess {
        let process = try ChildProcess.start(request, socket: socket)
        let isKilled = state.withLock { state in
            state.process = process
            if let group = GroupKillOnExit(group: process.pid) { state.groups.append(group) }
            return state.isKilled
        }
        if isKilled { process.kill(SIGKILL, group: true) }
        return process
    }

    /// Reads and writes until the server has exited.
    private func serve(_ process: ChildProcess, socket: Int32, _ buffer: inout [UInt8], _ callbacks: Callbacks) {
        var reader = FrameReader()
        var forks: [Fork] = []
        var polled = [socket, process.endDescriptor, waker.descriptor].map {
            pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
        }
        let first = polled.count
        // When to read /proc for each fork whose socket has closed, by its number.
        var checks: [UInt32: MonotonicTime] = [:]
        while true {
            waker.beginTurn()
            if let changed = takeChanges() {
                forks = changed
                polled.replaceSubrange(first..., with: forks.map(\.interest))
                checks = checks.filter { check in forks.contains { $0.number == check.key } }
            }
            guard waker.beginPolling() else { continue }
            Descriptors.poll(&polled, until: checks.values.min() ?? .distantFuture)
            waker.beginTurn()
            if polled[2].revents != 0 { waker.drain() }
            for index in first..<polled.count where polled[index].revents != 0 {
                let fork = forks[index - first]
                polled[index] = fork.turn(polled[index], &buffer)
                if polled[index].fd < 0, checks[fork.number] == nil {
                    checks[fork.number] = MonotonicTime.now.advanced(by: Self.reportDelay)
                }
            }
            let hasEnded = polled[1].revents != 0
            if hasEnded || polled[0].revents != 0 {
                let isOpen = Descriptors.readAll(socket, into: &reader, buffer: &buffer)
                while let frame = reader.next() { received(frame, &buffer, callbacks) }
                if !isOpen { polled[0].fd = -1 }
                if !isOpen, process.endDescriptor < 0 { return }
            }
            if hasEnded { return }
            for (number, time) in checks where MonotonicTime.now >= time {
                checks[number] = MonotonicTime.now.advanced(by: Self.reportDelay)
                if let pid = forks.first(where: { $0.number == number })?.pid,
                    let status = ChildProcess.statusOfZombie(pid)
                {
                    ended(number, status, &buffer)
                }
            }
        }
    }

    private func takeChanges() -> [Fork]? {
        state.withLock { state in
            guard state.hasChanged else { return nil }
            state.hasChanged = false
            return Array(state.forks.values)
        }
    }

    private func received(_ frame: [UInt8], _ buffer: inout [UInt8], _ callbacks: Callbacks) {
        guard frame.count == 9, let report = Report(rawValue: frame[0]) else { return callbacks.onFrame(frame) }
        let number = frame[1..<5].reduce(0) { $0 << 8 | UInt32($1) }
        let value = Int32(bitPattern: frame[5...].reduce(0) { $0 << 8 | UInt32($1) })
        switch report {
        case .forked:
            let fork = state.withLock { state in
                if value != state.process?.pid, let group = GroupKillOnExit(group: value) { state.groups.append(group) }
                return state.forks[number]
            }
            fork?.started(as: value)
        case .peak: state.withLock { $0.forks[number] }?.knownDeath.withLock { $0.peakMemory = Int(value) * 1024 }
        case .exited: ended(number, value < 0 ? .signal(-value) : .code(value), &buffer)
        }
    }

    private func ended(_ number: UInt32, _ status: ExitStatus, _ buffer: inout [UInt8]) {
        let fork = state.withLock { state in
            state.hasChanged = true
            state.groups.removeAll { group in
                guard group.isGroupEmpty else { return false }
                group.close(killing: false)
                return true
            }
            return state.forks.removeValue(forKey: number)
        }
        guard let fork else { return }
        if status == .signal(SIGKILL), !fork.wasKilled.load(ordering: .relaxed), outOfMemory.explainsKill() {
            fork.knownDeath.withLock { $0.isOutOfMemory = true }
        }
        fork.end(.ended(status), &buffer)
    }
}
