import ChardChildProcesses
import ChardSettings
import Foundation

/// How to run the `chard_worker` package in the user's Python.
package struct PythonProgram: Sendable {
    let interpreter: String
    /// Chard's command line, which the package parses with Celery's own parser.
    let arguments: [String]

    /// - Parameter interpreter: The value of `--python`, if it was given.
    package init(interpreter: String?, arguments: [String]) {
        let environment = ProcessInfo.processInfo.environment.filter { !$0.value.isEmpty }
        let ofVirtualenv = environment["VIRTUAL_ENV"].map { "\($0)/bin/python" }
        self.interpreter = interpreter ?? environment[ConfigKeys.pythonVariable] ?? ofVirtualenv ?? "python3"
        self.arguments = arguments
    }

    /// The value of `-A`.
    package var app: String { arguments[1] }

    /// What the Python process is started for.
    package enum Mode: String {
        /// Report the app, and stay to fork children if the command is `worker`.
        case run
        /// Like `run`, while older code is still running.
        case reload
        /// Only report the app.
        case describe
        /// Report the app as settings for a file.
        case export
        /// Stay to build messages and read results for the gateway.
        case gateway
        /// Stay to build messages for another sender.
        case send
        /// Report a task's state from the app's result backend.
        case result
        /// Run one of Celery's own commands.
        case celery
    }

    /// Replaces this program with Celery's command line. Returns only if that fails.
    ///
    /// - Parameter unknown: The error to show if Celery does not have the command either.
    package func handOver(unknown: String? = nil) -> CeleryError {
        let request = request(.celery)
        let own = ProcessInfo.processInfo.environment
        // The workers that `multi` starts find their own settings.
        var environment = GlobalOptions(arguments).command == "multi" ? own : request.environment
        environment[Self.programVariable] = ProcessImage.path
        environment["_CHARD_UNKNOWN_COMMAND"] = unknown

        for name in own.keys where environment[name] == nil { unsetenv(name) }
        for (name, value) in environment where own[name] != value { setenv(name, value, 1) }
        return .notRunning("\(OwnProcess.replace(with: request.arguments)); \(advice)")
    }

    /// The variable with the path of this executable, which `--detach` and `multi` start again.
    private static let programVariable = "_CHARD_PROGRAM"

    /// The request that starts Python in a mode, with the variables that pass Chard's settings to it.
    func request(_ mode: Mode) -> SpawnRequest {
        let start = Self.script.map { [$0] } ?? ["-m", "chard_worker"]
        var environment = ProcessInfo.processInfo.environment
        environment[Self.programVariable] = ProcessImage.path
        let deployment = DeploymentEnvironment.beforeImport(arguments: arguments, variables: environment)
        environment[DeploymentEnvironment.variable] = mode == .export ? nil : deployment.name
        environment[DeploymentEnvironment.variable + ConfigKeys.fileSuffix] = nil
        let settings = DeploymentEnvironment.settingsBeforeImport(arguments: arguments, variables: environment)
        environment[PythonTLS.variable] = mode == .export ? nil : PythonTLS.text(settings)
        environment[PythonBeat.variable] = PythonBeat.text(settings)
        environment[PythonContainer.variable] = PythonContainer.text

        var request = SpawnRequest(
            program: interpreter,
            arguments: [interpreter] + start + [mode.rawValue] + arguments,
            environment: environment
        )
        // A worker's app gets the standard input for `breakpoint()`. Other commands read their input themselves.
        request.inheritsInput = (mode == .run || mode == .reload) && arguments.contains("worker")
        return request
    }

    /// The entry point of the package that came with this executable: in a wheel, a Debian package or a checkout.
    /// Without one, the interpreter must have the wheel installed.
    private static let script: String? = {
        guard let program = ProcessImage.path else { return nil }
        let folder = URL(fileURLWithPath: program).deletingLastPathComponent().path
        let parents = (0...5).map { String(repeating: "../", count: $0) + "python/chard_worker" }
        let packages = ["../../chard_worker", "../share/chard/python/chard_worker"] + parents
        let scripts = packages.map { URL(fileURLWithPath: "\(folder)/\($0)/__main__.py").standardized.path }
        return scripts.first { FileManager.default.fileExists(atPath: $0) }
    }()

    /// How to fix a failed start.
    var advice: String {
        Self.script == nil
            ? "install the chard-worker wheel in \(interpreter), or select another interpreter with --python"
            : "activate the app's virtualenv, or pass its interpreter with --python"
    }
}
