import CChardProcess
import Foundation

/// This process's own program.
package enum ProcessImage {
    /// Runs the program anew in the same process, with the same arguments and environment (execve(2)): the file that is now
    /// at its path, which an upgrade may have replaced.
    ///
    /// A signal that was caught is forgotten with the old program, so from here on TERM and INT end the process at once.
    ///
    /// - Parameter isCalledOff: Asked last of all.
    /// - Returns: Why it has failed; nil when it was called off.
    package static func restart(unless isCalledOff: @escaping @Sendable () -> Bool) async -> String? {
        await withCheckedContinuation { continuation in
            // A thread of its own: it changes its mask of signals, and listeners must run while it sleeps.
            Thread.detachNewThread {
                stopCatchingTermination()
                // Dispatch does not tell whether one that it caught before is still on its way to a listener.
                Thread.sleep(forTimeInterval: 0.25)
                continuation.resume(returning: isCalledOff() ? nil : execute())
            }
        }
    }

    private static func stopCatchingTermination() {
        // Linux drops what a container's first process does not catch.
        guard getpid() != 1 else { return }
        for number in [SIGTERM, SIGINT] {
            chard_set_default(number)
            chard_unblock(number)
        }
    }

    private static func execute() -> String {
        var arguments = CommandLine.arguments.map { strdup($0) }
        arguments.append(nil)
        defer { for argument in arguments { free(argument) } }
        if let path = replaced { execv(path, arguments) }
        execv("/proc/self/exe", arguments)
        return String(cString: strerror(errno))
    }

    /// Whether an upgrade has replaced the program's file.
    package static var isReplaced: Bool { replaced != nil }

    /// Call it at startup: pip renames a package's folder before it deletes it, and the program's path follows that.
    package static func rememberPath() { _ = firstPath }

    private static let firstPath = path.map { $0.hasSuffix(" (deleted)") ? String($0.dropLast(" (deleted)".count)) : $0 }

    package static var path: String? { try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe") }

    /// The path of the program's file when another one is there now (proc(5)).
    private static var replaced: String? { path == firstPath ? nil : firstPath }
}
