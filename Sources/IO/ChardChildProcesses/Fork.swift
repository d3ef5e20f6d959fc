import CChardReactor
import Glibc
import Synchronization

/// A process that a ``ForkServer`` has forked, and the socket over which it exchanges frames.
package final class Fork: Sendable {
    private struct Output {
        /// The socket, or -1 once the process has ended.
        var socket: Int32
        /// Buffered bytes. Those from index `sent` on have not been written yet.
        var bytes: [UInt8] = []
        var sent = 0
        /// Signals that were sent before the pid was known.
        var signals: [Int32] = []
    }

    /// The reason for a kill that keeps the container below its memory limit.
    private struct MemoryKill {
        let usedBytes: Int
        let limitBytes: Int
    }

    /// Identifies the fork in the server's orders and reports.
    let number: UInt32
    private let server: ForkServer
    private let callbacks: ForkServer.Callbacks
    private let output: Mutex<Output>
    private let reader = Mutex(FrameReader())
    /// The pid, or 0 until the server has reported it.
    private let processID = Atomic<Int32>(0)
    /// Whether this process has sent SIGKILL to the fork.
    private let wasKilled = Atomic<Bool>(false)
    /// What the server has learned about the fork's exit.
    private let knownDeath = Mutex(ProcessDeath())
    private let memoryKill = Mutex<MemoryKill?>(nil)

    init(number: UInt32, socket: Int32, server: ForkServer, callbacks: ForkServer.Callbacks) {
        self.number = number
        self.server = server
        self.callbacks = callbacks
        output = Mutex(Output(socket: socket))
    }

    deinit { output.withLock { Descriptors.close($0.socket) } }

    /// The process ID, or nil until the server has reported it.
    package var pid: Int32? {
        let pid = processID.load(ordering: .relaxed)
        return pid == 0 ? nil : pid
    }

    /// What is known about the process's memory at its exit. It is empty until `onEnd` is called.
    package var death: ProcessDeath {
        var death = knownDeath.withLock { $0 }
        if let kill = memoryKill.withLock({ $0 }) {
            // The kernel's peak leaves out the subprocesses that were killed with it.
            death.isOutOfMemory = true
            death.guardedLimit = kill.limitBytes
            death.peakMemory = max(kill.usedBytes, death.peakMemory ?? 0)
        }
        return death
    }

    /// Records that the process is about to be killed to keep the container below its memory limit.
    package func blameMemory(used: Int, limit: Int) {
        memoryKill.withLock { $0 = MemoryKill(usedBytes: used, limitBytes: limit) }
    }

    /// Sends a whole frame, including its length, without blocking. The frame is dropped if the process is gone.
    package func send(_ frame: [UInt8]) {
        let hasStartedBuffering = output.withLock { output -> Bool in
            guard output.socket >= 0 else { return false }
            guard output.bytes.isEmpty else {
                output.bytes.append(contentsOf: frame)
                return false
            }
            let sent = Descriptors.send(frame[...], to: output.socket, waits: false) ?? frame.count
            guard sent < frame.count else { return false }
            output.bytes = frame
            output.sent = sent
            return true
        }
        if hasStartedBuffering { server.pollForWriting() }
    }

    /// Closes the process's input, which asks it to exit.
    package func close() {
        output.withLock { if $0.socket >= 0 { shutdown($0.socket, Int32(SHUT_WR)) } }
    }

    /// Sends a signal. SIGKILL goes to the whole process group.
    package func kill(_ signal: Int32 = SIGKILL) {
        if signal == SIGKILL { wasKilled.store(true, ordering: .relaxed) }
        let pid = output.withLock { output -> Int32? in
            guard output.socket >= 0 else { return nil }
            if self.pid == nil { output.signals.append(signal) }
            return self.pid
        }
        if let pid { server.signalFork(pid, with: signal) }
    }

    /// Kills the process with the programs that it has started within `age`.
    package func kill(withProgramsYoungerThan age: Duration) {
        guard let pid, pid != server.pid, output.withLock({ $0.socket >= 0 }) else { return kill() }
        wasKilled.store(true, ordering: .relaxed)
        ProcessGroup.kill(pid, within: age)
    }

    // MARK: The server's thread

    /// Records the pid, and sends the signals that were waiting for it.
    func recordStart(pid: Int32) {
        let signals = output.withLock { output in
            processID.store(pid, ordering: .relaxed)
            return exchange(&output.signals, with: [])
        }
        for signal in signals { server.signalFork(pid, with: signal) }
    }

    /// Whether this process has sent SIGKILL to the fork, so that the kernel is not to blame for its exit.
    var wasKilledByOwner: Bool { wasKilled.load(ordering: .relaxed) }

    func recordPeakMemory(bytes: Int) { knownDeath.withLock { $0.peakMemory = bytes } }

    func recordOutOfMemory() { knownDeath.withLock { $0.isOutOfMemory = true } }

    /// Records the server's exit as the cause of this process's.
    func recordDeath(_ death: ProcessDeath) { knownDeath.withLock { $0 = death } }

    /// The events to poll the socket for.
    var interest: pollfd {
        output.withLock {
            pollfd(fd: $0.socket, events: Int16($0.bytes.isEmpty ? POLLIN : POLLIN | POLLOUT), revents: 0)
        }
    }

    /// Handles the events of the socket, and returns those to wait for next.
    func handleEvents(_ polled: pollfd, buffer: inout [UInt8]) -> pollfd {
        var next = polled
        if polled.revents & Int16(POLLOUT) != 0 {
            flush()
            next = interest
        }
        let hasInputOrHangup = polled.revents & ~Int16(POLLOUT) != 0
        if hasInputOrHangup, !deliverFrames(from: polled.fd, buffer: &buffer) {
            // `poll` ignores a negative descriptor.
            next.fd = -1
        }
        return next
    }

    /// Delivers the last frames of a process that has exited, and then its status.
    func end(_ end: FramedChild.End, buffer: inout [UInt8]) {
        _ = deliverFrames(from: output.withLock(\.socket), buffer: &buffer)
        output.withLock { output in
            Descriptors.close(output.socket)
            output = Output(socket: -1)
        }
        callbacks.onEnd(end)
    }

    /// Delivers the frames that have arrived. Returns false at the end of the stream.
    private func deliverFrames(from socket: Int32, buffer: inout [UInt8]) -> Bool {
        let isOpen = reader.withLock { Descriptors.readAll(socket, into: &$0, buffer: &buffer) }
        while let frame = reader.withLock({ $0.next() }) { callbacks.onFrame(frame) }
        return isOpen
    }

    private func flush() {
        output.withLock { output in
            let rest = output.bytes[output.sent...]
            output.sent += Descriptors.send(rest, to: output.socket, waits: false) ?? rest.count
            if output.sent == output.bytes.count {
                output.bytes = []
                output.sent = 0
            }
        }
    }
}

extension Descriptors {
    /// Reads all that a non-blocking socket holds. Returns false at the end of the stream.
    static func readAll(_ socket: Int32, into reader: inout FrameReader, buffer: inout [UInt8]) -> Bool {
        while true {
            switch read(socket, into: &buffer) {
            case .nothingNow: return true
            case .end: return false
            case .bytes(let count):
                reader.append(buffer[..<count])
                if count < buffer.count { return true }
            }
        }
    }
}
