import ChardChildProcesses

/// The app has ended the worker before it was ready, for example with `sys.exit` in a signal receiver.
package struct PythonExit: Error, CustomStringConvertible {
    /// The status that Celery's worker would exit with.
    package let status: Int32
    package let description: String

    package init(_ end: ExitStatus) {
        status = if case .code(let code) = end { code } else { 1 }
        description = "the app exited with \(end) during startup; see its output above"
    }

    init(status: Int32, _ description: String) {
        self.status = status
        self.description = description
    }
}
