import CChardReactor
import ChardIO
import ChardSystemCalls
import Foundation
import Glibc
import Synchronization

/// A child process that forks further processes on request, so that they share the memory of a loaded program.
///
/// Each ``Order`` goes to the server's descriptor 3. The server replies in frames, and so do its forks on their own
/// sockets. One thread serves all of these sockets, and every callback runs on it.
///
/// The server may be busy for a long time, so signalling a fork and noticing its exit do not depend on it. The server
/// and each fork lead a process group, which is killed if this process dies.
package final class ForkServer: Sendable {
    package typealias Callbacks = FramedChild.Callbacks

    /// How long the server gets to report an exit before /proc is read.
    private static let reportDelay = Duration.milliseconds(100)
    /// Frames are decoded on the server's thread, and may be deeply nested.
    private static let threadStackSize = 8 << 20
    private static let readBufferSize = 1 << 16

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
            let fork = Fork(number: state.lastNumber, socket: ownEnd, server: self, callbacks: callbacks)
            let order = Order(kind: Order.forkKind, forkNumber: fork.number, argument: argument, descriptor: childEnd)
            guard order.send(to: state.socket) else { throw ProcessError("requesting a child process", code: errno) }
            state.forks[fork.number] = fork
            state.hasChanged = true
            return fork
        }
        waker.wake()
        return fork
    }

    /// Sends an order that is not a fork order. If the server's socket is full, the server is killed.
    package func order(_ kind: UInt8, _ argument: UInt32 = 0) {
        let order = Order(kind: kind, argument: argument)
        let isFull = state.withLock { !order.send(to: $0.socket) && errno == EAGAIN }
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
    func signalFork(_ pid: Int32, with number: Int32) {
        guard pid != self.pid else {
            // Some pools run tasks in the server itself.
            return number == SIGKILL ? kill() : signal(number)
        }
        if number == SIGKILL { Glibc.kill(-pid, number) }
        Glibc.kill(pid, number)
    }

    /// Makes the thread poll for writing, because a fork has output that did not fit into its socket.
    func pollForWriting() {
        state.withLock { $0.hasChanged = true }
        waker.wake()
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
            death = diagnoseExit(of: process, status: status)
        } catch {
            end = .notStarted(error)
        }

        let forks = closeDown(after: end)
        // The owner is notified before the forks end, so that it orders no replacements from this server.
        callbacks.onEnd(end)
        for fork in forks {
            death.isOfParent = fork.pid != pid
            fork.recordDeath(death)
            fork.end(end, buffer: &buffer)
        }
    }

    /// Finds out how much memory the server had used, and whether the kernel killed it for that.
    private func diagnoseExit(of process: ChildProcess, status: ExitStatus) -> ProcessDeath {
        let peakKiB = process.peakKiB.load(ordering: .relaxed)
        let wasKilledByOthers = status == .signal(SIGKILL) && !state.withLock(\.isKilled)
        return ProcessDeath(
            peakMemory: peakKiB > 0 ? peakKiB * 1024 : nil,
            isOutOfMemory: wasKilledByOthers && outOfMemory.explainsKill()
        )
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
                polled[index] = fork.handleEvents(polled[index], buffer: &buffer)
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
        guard let report = Report(frame) else { return callbacks.onFrame(frame) }
        switch report {
        case .forked(let number, let pid):
            let fork = state.withLock { state in
                if pid != state.process?.pid, let group = GroupKillOnExit(group: pid) { state.groups.append(group) }
                return state.forks[number]
            }
            fork?.recordStart(pid: pid)
        case .peakMemory(let number, let bytes):
            let fork = state.withLock { $0.forks[number] }
            fork?.recordPeakMemory(bytes: bytes)
        case .exited(let number, let status):
            endFork(number, status: status, buffer: &buffer)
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
        if status == .signal(SIGKILL), !fork.wasKilledByOwner, outOfMemory.explainsKill() {
            fork.recordOutOfMemory()
        }
        fork.end(.ended(status), buffer: &buffer)
    }
}
