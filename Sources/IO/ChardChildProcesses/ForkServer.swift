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

    /// The kind of a fork order. The server's owner defines all other kinds.
    private static let forkOrder: UInt8 = 1
    /// How long the server gets to report an exit before /proc is read.
    private static let reportDelay = Duration.milliseconds(100)
    /// Frames are decoded on the server's thread, and may be deeply nested.
    private static let threadStackSize = 8 << 20
    private static let readBufferSize = 1 << 16
    /// The size of a report: its kind, the fork's number and a value.
    private static let reportSize = 9

    /// The first byte of the server's own frames. Other frames go to `onFrame`.
    private enum Report: UInt8 {
        /// A fork has started. The value is its pid.
        case forked = 0xF1
        /// A fork has exited. The value is its exit code, or the negated signal.
        case exited = 0xF2
        /// Precedes `exited`. The value is the fork's peak resident size in KiB.
        case peak = 0xF3
    }

    /// The positions in the list of polled descriptors. The forks' sockets follow the fixed ones.
    private enum PollIndex {
        static let serverSocket = 0
        static let serverExit = 1
        static let waker = 2
        static let firstFork = 3
    }

    private struct State {
        /// The server's socket, or -1 once the server has ended.
        var socket: Int32
        var process: ChildProcess?
        var forks: [UInt32: Fork] = [:]
        /// Whether the thread must rebuild its list of sockets.
        var hasChanged = false
        var lastNumber: UInt32 = 0
        var isKilled = false
        var sparesSubprocesses = false
        /// The process groups of the server and its forks.
        var groups: [GroupKillOnExit] = []
    }

    private let state: Mutex<State>
    private let waker = Waker()
    private let outOfMemory = OutOfMemoryWatch.shared

    /// Starts the server. It is killed when this process ends.
    package init(_ request: SpawnRequest, threadName: String, _ callbacks: Callbacks) throws(ProcessError) {
        guard let (ownEnd, childEnd) = Descriptors.socketPair() else {
            throw ProcessError("creating a socket for \(request.program)", code: errno)
        }
        Descriptors.setNonblocking(ownEnd)
        state = Mutex(State(socket: ownEnd))
        let thread = Thread { [self] in
            ThreadName.set(threadName)
            run(request, socket: ownEnd, childSocket: childEnd, callbacks: callbacks)
        }
        thread.stackSize = Self.threadStackSize
        thread.start()
    }

    package var pid: Int32? { state.withLock { $0.process?.pid } }

    package var isRunning: Bool { state.withLock { $0.socket >= 0 } }

    /// Orders a new process.
    ///
    /// - Parameters:
    ///   - argument: Selects what the process does. The server's owner defines its meaning.
    ///   - side: A second socket, whose other end is the first thing that the process receives.
    ///   - callbacks: Receive the process's frames and its exit.
    package func fork(
        _ argument: UInt32,
        side: SideSocket? = nil,
        _ callbacks: Callbacks
    ) throws(ProcessError) -> Fork {
        guard let (ownEnd, childEnd) = Descriptors.socketPair() else {
            throw ProcessError("creating a socket for a child process", code: errno)
        }
        defer { Descriptors.close(childEnd) }
        Descriptors.setNonblocking(ownEnd)
        side?.pass(over: ownEnd)

        let fork = try state.withLock { state throws(ProcessError) in
            state.lastNumber &+= 1
            let fork = Fork(number: state.lastNumber, socket: ownEnd, server: self, callbacks)
            guard
                Self.send(
                    Self.forkOrder,
                    number: fork.number,
                    argument: argument,
                    descriptor: childEnd,
                    to: state.socket
                )
            else {
                throw ProcessError("requesting a child process", code: errno)
            }
            state.forks[fork.number] = fork
            state.hasChanged = true
            return fork
        }
        waker.wake()
        return fork
    }

    /// Sends an order that is not a fork order. If the server's socket is full, the server is killed.
    package func order(_ kind: UInt8, _ argument: UInt32 = 0) {
        let isFull = state.withLock {
            !Self.send(kind, number: 0, argument: argument, to: $0.socket) && errno == EAGAIN
        }
        if isFull { kill() }
    }

    /// Closes the server's input, which asks it to exit.
    ///
    /// - Parameter sparingSubprocesses: Whether the programs that the server has started survive its graceful exit.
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
        // The server may have joined another process group.
        process?.kill(SIGKILL)
    }

    /// Sends a signal to the server alone.
    package func signal(_ signal: Int32) { state.withLock(\.process)?.kill(signal) }

    /// Signals a fork that has not ended. The server reports an exit as soon as it has reaped the process, long before
    /// the kernel can use the pid again.
    func signal(_ pid: Int32, _ number: Int32) {
        guard pid != self.pid else {
            // Some pools run tasks in the server itself.
            return number == SIGKILL ? kill() : signal(number)
        }
        if number == SIGKILL { Glibc.kill(-pid, number) }
        Glibc.kill(pid, number)
    }

    /// Makes the thread poll for writing, because a fork has output that did not fit into its socket.
    func hasOutput() {
        state.withLock { $0.hasChanged = true }
        waker.wake()
    }

    /// Writes an order, and passes `descriptor` with it unless that is -1. Returns whether the whole order was written.
    private static func send(
        _ order: UInt8,
        number: UInt32,
        argument: UInt32,
        descriptor: Int32 = -1,
        to socket: Int32
    ) -> Bool {
        func bigEndianBytes(_ word: UInt32) -> [UInt8] { [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: word >> $0) } }

        let bytes = [order] + bigEndianBytes(number) + bigEndianBytes(argument)
        return chard_send_descriptor(socket, bytes, bytes.count, descriptor) == bytes.count
    }

    // MARK: The thread

    /// The body of the thread: starts the server, serves it until it exits, and then ends its forks.
    private func run(_ request: SpawnRequest, socket: Int32, childSocket: Int32, callbacks: Callbacks) {
        let end: FramedChild.End
        var death = ProcessDeath()
        var buffer = [UInt8](repeating: 0, count: Self.readBufferSize)
        do {
            let process = try spawn(request, socket: childSocket)
            serve(process, socket: socket, buffer: &buffer, callbacks: callbacks)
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

        let forks = closeDown(after: end)
        // The owner is notified before the forks end, so that it orders no replacements from this server.
        callbacks.onEnd(end)
        for fork in forks {
            death.isOfParent = fork.pid != pid
            fork.knownDeath.withLock { $0 = death }
            fork.end(end, &buffer)
        }
    }

    /// Closes the socket and the process groups after the server has ended, and returns the forks that were left.
    private func closeDown(after end: FramedChild.End) -> [Fork] {
        state.withLock { state in
            Descriptors.close(state.socket)
            state.socket = -1

            // As in Celery, programs that tasks have left running survive a graceful exit.
            let hasCrashed =
                switch end {
                case .ended(.code): state.forks.values.contains { $0.pid != state.process?.pid }
                default: true
                }
            for group in exchange(&state.groups, with: []) { group.close(killing: hasCrashed) }
            return Array(exchange(&state.forks, with: [:]).values)
        }
    }

    private func spawn(_ request: SpawnRequest, socket: Int32) throws(ProcessError) -> ChildProcess {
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
    private func serve(_ process: ChildProcess, socket: Int32, buffer: inout [UInt8], callbacks: Callbacks) {
        var reader = FrameReader()
        var forks: [Fork] = []
        var polled = [socket, process.endDescriptor, waker.descriptor].map {
            pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
        }
        // When to read /proc for each fork whose socket has closed, by the fork's number.
        var zombieChecks: [UInt32: MonotonicTime] = [:]

        while true {
            waker.beginTurn()
            if let changed = takeChanges() {
                forks = changed
                polled.replaceSubrange(PollIndex.firstFork..., with: forks.map(\.interest))
                zombieChecks = zombieChecks.filter { check in forks.contains { $0.number == check.key } }
            }
            guard waker.beginPolling() else { continue }

            Descriptors.poll(&polled, until: zombieChecks.values.min() ?? .distantFuture)
            waker.beginTurn()
            if polled[PollIndex.waker].revents != 0 { waker.drain() }

            for index in PollIndex.firstFork..<polled.count where polled[index].revents != 0 {
                let fork = forks[index - PollIndex.firstFork]
                polled[index] = fork.turn(polled[index], &buffer)
                if polled[index].fd < 0, zombieChecks[fork.number] == nil {
                    zombieChecks[fork.number] = MonotonicTime.now.advanced(by: Self.reportDelay)
                }
            }

            let hasEnded = polled[PollIndex.serverExit].revents != 0
            if hasEnded || polled[PollIndex.serverSocket].revents != 0 {
                let isOpen = Descriptors.readAll(socket, into: &reader, buffer: &buffer)
                while let frame = reader.next() { handle(frame, buffer: &buffer, callbacks: callbacks) }
                if !isOpen { polled[PollIndex.serverSocket].fd = -1 }
                if !isOpen, process.endDescriptor < 0 { return }
            }
            if hasEnded { return }

            if !zombieChecks.isEmpty { endZombies(among: forks, dueAt: &zombieChecks, buffer: &buffer) }
        }
    }

    /// Ends the forks that have exited although the busy server has not reported it, and schedules the next checks.
    private func endZombies(among forks: [Fork], dueAt times: inout [UInt32: MonotonicTime], buffer: inout [UInt8]) {
        for (number, time) in times where MonotonicTime.now >= time {
            times[number] = MonotonicTime.now.advanced(by: Self.reportDelay)
            guard let pid = forks.first(where: { $0.number == number })?.pid,
                let status = ChildProcess.statusOfZombie(pid)
            else { continue }
            endFork(number, status: status, buffer: &buffer)
        }
    }

    /// Returns the current forks if the list of polled sockets must be rebuilt, and otherwise nil.
    private func takeChanges() -> [Fork]? {
        state.withLock { state in
            guard state.hasChanged else { return nil }
            state.hasChanged = false
            return Array(state.forks.values)
        }
    }

    /// Handles a frame of the server. Anything but a `Report` goes to the owner.
    private func handle(_ frame: [UInt8], buffer: inout [UInt8], callbacks: Callbacks) {
        guard frame.count == Self.reportSize, let report = Report(rawValue: frame[0]) else {
            return callbacks.onFrame(frame)
        }
        let number = frame[1..<5].reduce(0) { $0 << 8 | UInt32($1) }
        let value = Int32(bitPattern: frame[5...].reduce(0) { $0 << 8 | UInt32($1) })
        switch report {
        case .forked:
            let fork = state.withLock { state in
                if value != state.process?.pid, let group = GroupKillOnExit(group: value) { state.groups.append(group) }
                return state.forks[number]
            }
            fork?.started(as: value)
        case .peak:
            let fork = state.withLock { $0.forks[number] }
            fork?.knownDeath.withLock { $0.peakMemory = Int(value) * 1024 }
        case .exited:
            endFork(number, status: value < 0 ? .signal(-value) : .code(value), buffer: &buffer)
        }
    }

    private func endFork(_ number: UInt32, status: ExitStatus, buffer: inout [UInt8]) {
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
