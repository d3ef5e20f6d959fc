import ChardSystemCalls
import Glibc

/// Changes to this process that daemons make at startup.
package enum OwnProcess {
    /// Switches to another user permanently.
    package static func become(user: UInt32, group: UInt32, groups: [UInt32]) throws(ProcessError) {
        guard user != getuid() || group != getgid() else { return }
        guard chard_become_user(user, group, groups, groups.count) == 0 else {
            throw ProcessError("switching to user \(user) and group \(group)", code: errno)
        }
    }

    /// Until other handlers are installed, TERM ends the process with status 0, and HUP does nothing.
    package static func exitOnTermination() {
        signal(SIGTERM) { _ in _exit(0) }
        signal(SIGHUP) { _ in }
    }

    /// If this is a container's first process, runs the program again as a child, acts as its init and never returns.
    ///
    /// PID 1 must reap orphans, and Linux drops the signals that it does not handle. A separate process does this
    /// without taking the exit status of a child that the worker waits for.
    package static func actAsInitIfFirst() {
        guard getpid() == 1, let path = ProcessImage.path else { return }
        let pointers = CommandLine.arguments.map { strdup($0) } + [nil]
        defer { for pointer in pointers { free(pointer) } }
        chard_supervise(path, pointers)
    }

    /// Appends standard error to a file from now on.
    package static func redirectErrors(to path: String) throws(ProcessError) {
        let file = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o666)
        defer { Descriptors.close(file) }
        guard file >= 0, dup2(file, STDERR_FILENO) >= 0 else {
            throw ProcessError("opening the log file \(path)", code: errno)
        }
    }

    /// Replaces this program with another. Returns only if that fails.
    package static func replace(with arguments: [String]) -> ProcessError {
        let pointers = arguments.map { strdup($0) } + [nil]
        defer { for pointer in pointers { free(pointer) } }
        chard_exec(pointers)
        return ProcessError("starting \(arguments.first ?? "")", code: errno)
    }
}
