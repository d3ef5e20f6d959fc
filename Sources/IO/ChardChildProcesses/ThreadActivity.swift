import ChardSystemCalls
import Foundation

/// What the kernel's scheduler reports about a thread of another process (`/proc/<pid>/task`, proc(5)).
package struct ThreadActivity: Sendable {
    /// Whether the thread is running or waiting for a core.
    package var isRunnable: Bool
    /// How often the thread has gone to sleep voluntarily.
    package var sleeps: Int
    package var cpuTime: Duration
    /// The mask of the signals that are pending or blocked. Signal 1 is the lowest bit.
    private var busySignals: UInt64 = 0
    /// The mask of the signals that have a handler.
    private var caughtSignals: UInt64 = 0

    package init(isRunnable: Bool, sleeps: Int, cpuTime: Duration) {
        self.isRunnable = isRunnable
        self.sleeps = sleeps
        self.cpuTime = cpuTime
    }

    /// Returns nil if the thread is gone, or the kernel does not keep these statistics.
    package init?(of thread: Int32, in process: Int32) {
        let folder = "/proc/\(process)/task/\(thread)"
        let status = Self.read("\(folder)/status")
        func field(_ name: String) -> Substring? {
            guard let label = status.firstRange(of: Array("\n\(name):\t".utf8)) else { return nil }
            let value = status[label.upperBound...].prefix { $0 != UInt8(ascii: "\n") }
            return Substring(String(decoding: value, as: UTF8.self))
        }
        func mask(_ name: String) -> UInt64 { field(name).flatMap { UInt64($0, radix: 16) } ?? 0 }

        let time = Self.read("\(folder)/schedstat").prefix { $0 != UInt8(ascii: " ") }
        guard let state = field("State"), let sleeps = field("voluntary_ctxt_switches").flatMap({ Int($0) }),
            let nanoseconds = Int64(String(decoding: time, as: UTF8.self))
        else { return nil }
        self.init(isRunnable: state.hasPrefix("R"), sleeps: sleeps, cpuTime: .nanoseconds(nanoseconds))
        busySignals = mask("SigPnd") | mask("SigBlk")
        caughtSignals = mask("SigCgt")
    }

    /// All threads of a process, by their IDs.
    package static func all(in process: Int32) -> [Int32: ThreadActivity] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(process)/task")) ?? []
        var threads: [Int32: ThreadActivity] = [:]
        for thread in names.compactMap({ Int32($0) }) {
            threads[thread] = ThreadActivity(of: thread, in: process)
        }
        return threads
    }

    /// Whether the process has a handler for the signal.
    package func catches(_ signal: Int32) -> Bool { (caughtSignals >> (signal - 1)) & 1 == 1 }

    /// Whether the signal is pending, or blocked as it is during its handler.
    package func isBusy(with signal: Int32) -> Bool { (busySignals >> (signal - 1)) & 1 == 1 }

    /// Sends a signal to one specific thread. Returns whether that has succeeded.
    package static func send(_ signal: Int32, to thread: Int32, in process: Int32) -> Bool {
        chard_signal_thread(process, thread, signal) == 0
    }

    private static func read(_ path: String) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { Descriptors.close(descriptor) }
        var buffer = [UInt8](repeating: 0, count: 8192)
        guard descriptor >= 0, case .bytes(let count) = Descriptors.read(descriptor, into: &buffer) else { return [] }
        return Array(buffer[..<count])
    }
}
