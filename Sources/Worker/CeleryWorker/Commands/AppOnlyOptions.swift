import ArgumentParser

// With `-A`, `PythonApp.resolve` consumes these options before the parser runs. They are declared for the help, shell
// completion and the manual, and reach the parser only if no app is named.

/// The options of `celery worker` that have a meaning only for Python.
struct PythonWorkerOptions: ParsableArguments {
    @Option(name: [.customShort("I"), .long], help: "More modules to import, separated by commas.")
    var include: String?
    @Option(help: "Maximum number of `async def` tasks that run at once. Default: 100.")
    var asyncConcurrency: String?

    func validate() throws { try rejectWithoutApp(["--include": include, "--async-concurrency": asyncConcurrency]) }
}

/// The options that `celery worker` and `celery beat` share.
package struct DaemonOptions: ParsableArguments {
    package static let title = "Options that need -A"

    @Option(name: [.customShort("f"), .long], help: "Log to this file instead of standard error.", completion: .file())
    var logfile: String?
    @Option(help: "Write the process ID to this file.", completion: .file())
    var pidfile: String?
    @Option(help: "Run as this user.")
    var uid: String?
    @Option(help: "Run with this group.")
    var gid: String?
    @Flag(help: "Run in the background.")
    var detach = false
    @Option(help: "With --detach, the umask, e.g. 022.")
    var umask: String?
    @Option(help: "With --detach, the Python interpreter.", completion: .file())
    var executable: String?

    package init() {}

    package func validate() throws {
        try rejectWithoutApp(["--logfile": logfile, "--pidfile": pidfile, "--uid": uid, "--gid": gid])
        try rejectWithoutApp(["--detach": detach ? "" : nil, "--umask": umask, "--executable": executable])
    }
}

extension ParsableArguments {
    /// Rejects options that need `-A`.
    ///
    /// - Throws: A usage error if one of the options has a value.
    package func rejectWithoutApp(_ options: KeyValuePairs<String, String?>) throws {
        guard let name = options.first(where: { $0.value != nil })?.key else { return }
        if name == "-A" { throw ValidationError("-A cannot be combined with other letters") }
        throw ValidationError("\(name) needs a Python app; name it with -A")
    }
}
