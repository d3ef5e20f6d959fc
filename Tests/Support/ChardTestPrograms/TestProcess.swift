import ChardChildProcesses
import Foundation

/// A program that a test runs. It inherits no descriptors, and every wait for it has a limit.
///
/// Tests do not use Foundation's `Process`. On Linux it can crash while it starts a program
/// (swift-corelibs-foundation #5472), and it misses an exit while another process holds its socket (#4795).
package final class TestProcess: Sendable {
    package struct Outcome: Sendable {
        /// The exit code, or the number of the signal that ended the program.
        package var status: Int32
        package var output: String
        package var errors: String
    }

    package struct Failure: Error, CustomStringConvertible {
        package var description: String
    }

    /// Unchecked: the variables are used only while `changed` is locked.
    private final class Record: @unchecked Sendable {
        private let changed = NSCondition()
        var output: [UInt8] = []
        var errors: [UInt8] = []
        var end: CommandProcess.End?

        func update(_ change: (Record) -> Void) {
            changed.lock()
            defer { changed.unlock() }
            change(self)
            changed.broadcast()
        }

        func wait<Value>(seconds: TimeInterval, for value: (Record) throws -> Value?) rethrows -> Value? {
            let deadline = Date(timeIntervalSinceNow: seconds)
            changed.lock()
            defer { changed.unlock() }
            repeat {
                if let found = try value(self) { return found }
            } while changed.wait(until: deadline)
            return nil
        }
    }

    private static let limit: TimeInterval = 180

    private let program: String
    private let record: Record
    private let process: CommandProcess

    package init(
        _ program: String,
        _ arguments: [String],
        input: [UInt8] = [],
        environment: [String: String] = ProcessInfo.processInfo.environment,
        directory: String? = nil
    ) {
        let record = Record()
        self.program = program
        self.record = record
        process = CommandProcess(
            SpawnRequest(
                program: program,
                arguments: [program] + arguments,
                environment: environment,
                directory: directory
            ),
            input: input,
            threadName: "test-process",
            callbacks: CommandProcess.Callbacks(
                onOutput: { bytes in record.update { $0.output += bytes } },
                onErrorOutput: { bytes in record.update { $0.errors += bytes } },
                onEnd: { end in record.update { $0.end = end } }
            )
        )
    }

    /// Nil until the program has started.
    package var pid: Int32? { process.pid }
    package var isRunning: Bool { record.wait(seconds: 0, for: \.end) == nil }

    /// What the program has written to its standard error so far.
    package var errors: String { String(decoding: record.wait(seconds: 0, for: \.errors) ?? [], as: UTF8.self) }

    /// Sends a signal to the program's process group.
    package func signal(_ number: Int32) { process.kill(number) }

    /// Sends a signal, and blocks until the program has exited.
    package func end(by number: Int32 = SIGKILL) {
        signal(number)
        _ = try? wait()
    }

    /// Blocks until the program has written a whole line.
    package func firstLine() throws -> String {
        let line = record.wait(seconds: Self.limit) { record in
            record.output.firstIndex(of: UInt8(ascii: "\n")).map { record.output[..<$0] }
        }
        guard let line else { throw Failure(description: "\(program) wrote no line: \(errors)") }
        return String(decoding: line, as: UTF8.self)
    }

    /// Blocks until the program has exited. It is killed if that takes too long.
    package func wait() throws -> Outcome {
        let outcome = try record.wait(seconds: Self.limit) { record -> Outcome? in
            switch record.end {
            case nil: return nil
            case .notStarted(let error): throw error
            case .ended(.code(let status)), .ended(.signal(let status)):
                return Outcome(
                    status: status,
                    output: String(decoding: record.output, as: UTF8.self),
                    errors: String(decoding: record.errors, as: UTF8.self)
                )
            }
        }
        if let outcome { return outcome }
        signal(SIGKILL)
        throw Failure(description: "\(program) did not exit within \(Int(Self.limit)) s: \(errors)")
    }

    /// Like `wait()`, without blocking a thread that other tests need.
    package func outcome() async throws -> Outcome {
        try await withCheckedThrowingContinuation { continuation in
            Thread.detachNewThread { continuation.resume(with: Result { try self.wait() }) }
        }
    }
}
