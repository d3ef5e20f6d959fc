import ChardServices
import ChardSettings
import Foundation

/// Finds the app of a command line without `-A` where Celery does: in variables, or as a module of settings.
///
/// Services often share their variables, so a name that Python cannot find may be meant for another container.
package struct ImplicitApp {
    /// Celery's default app, which takes its settings from a module. `command_line.py` knows this name.
    private static let defaultApp = "celery:current_app"
    /// These need no app, and a health check must not wait for an import.
    private static let withoutApp: Set = ["help", "init", "probe", "schema"]
    private static let daemons: Set = ["worker", "beat"]
    private static let celeryClients: Set = ["call", "control", "events", "inspect", "purge", "result", "status"]

    private struct Candidate {
        let source: String
        let search: ModuleSearch
        let app: String
    }

    private let arguments: [String]
    private let line: GlobalOptions
    private let variables: [String: String]
    var exists: (String) -> Bool = { FileManager.default.fileExists(atPath: $0) }
    var note: (String) -> Void = { StandardError.write("note: \($0)") }
    var search: (ModuleSearch, _ interpreter: String?, _ directory: String) -> ModuleSearch.Outcome = {
        $0.run(interpreter: $1, directory: $2)
    }

    package init(arguments: [String], variables: [String: String]) {
        self.arguments = arguments
        line = GlobalOptions(arguments)
        self.variables = variables.filter { !$0.value.isEmpty }
    }

    /// The command line with `-A` and `--workdir`, if there is an app.
    package func completed() throws -> [String] {
        let workdir = arguments.value(of: "--workdir") == nil ? variables["CELERY_WORKDIR"] : nil
        let withWorkdir = (workdir.map { ["--workdir", $0] } ?? []) + arguments
        if let named = PythonCommandLine(arguments) { return named.asksForHelp ? arguments : withWorkdir }
        guard let command = line.command, !Self.withoutApp.contains(command), !line.rest.contains("hash-password"),
            PythonCommandLine(["-A", ""] + arguments)?.asksForHelp == false
        else { return arguments }
        if let app = try app(for: command) { return ["-A", app] + withWorkdir }
        noteUnreadVariables(of: command)
        return arguments
    }

    private var directory: String { arguments.value(of: "--workdir") ?? variables["CELERY_WORKDIR"] ?? "." }

    private var hasSettingsFile: Bool {
        line.rest.value(of: "--config") != nil || variables[ConfigKeys.fileVariable] != nil
            || exists("\(directory)/queues.yaml")
    }

    /// In Celery's order of precedence.
    private var candidates: [Candidate] {
        func candidate(_ source: String, _ value: String?, isDoubtful: Bool, isApp: Bool = false) -> Candidate? {
            guard let value else { return nil }
            let isAlias = source.uppercased().hasSuffix("LOADER") && ["app", "default", "django"].contains(value)
            let search = ModuleSearch(isAlias && !isDoubtful ? "celery" : value, isDoubtful: isDoubtful)
            return Candidate(source: source, search: search, app: isApp ? value : Self.defaultApp)
        }
        let apps = ["APP", "CELERY_APP"].map { candidate($0, variables[$0], isDoubtful: $0 == "APP", isApp: true) }
        let options = ["--config", "--loader"].map { name in
            candidate(name, line.words.value(of: name).flatMap { exists($0) ? nil : $0 }, isDoubtful: false)
        }
        let modules = ["CONFIG_MODULE", "CELERY_CONFIG", "CELERY_CONFIG_MODULE", "LOADER", "CELERY_LOADER"].map {
            candidate($0, variables[$0], isDoubtful: !["CELERY_CONFIG_MODULE", "CELERY_LOADER"].contains($0))
        }
        let hasModule = !hasSettingsFile && exists("\(directory)/celeryconfig.py")
        let standard = candidate("celeryconfig.py", hasModule ? "celeryconfig" : nil, isDoubtful: true)
        return (apps + options + modules + [standard]).compactMap(\.self)
    }

    private func app(for command: String) throws -> String? {
        let interpreter = arguments.value(of: "--python")
        // A name such as APP may mean something else in a deployment that has Chard's own settings.
        for candidate in candidates where !(candidate.search.isDoubtful && hasSettingsFile) {
            let outcome = search(candidate.search, interpreter, directory)
            if outcome == .found { return candidate.app }
            if candidate.search.isDoubtful { continue }
            let python = PythonProgram(interpreter: interpreter, arguments: []).interpreter
            let reason = outcome == .noPython ? "cannot be started" : "cannot find that module"
            let problem = "\(candidate.source) names \(candidate.search.name), but \(python) \(reason)"
            guard candidate.source.hasPrefix("--") || needsApp(command, hasPython: outcome != .noPython) else {
                note("running without a Python app: \(problem)")
                return nil
            }
            throw CeleryError.notRunning(
                "\(problem); start in the app's directory, and select its interpreter with --python. "
                    + "To run without a Python app, remove \(candidate.source)"
            )
        }
        return nil
    }

    /// Whether going on without the app could do harm. A worker would reject every task of the app's queues.
    private func needsApp(_ command: String, hasPython: Bool) -> Bool {
        let isDaemon = Self.daemons.contains(command)
        let choice = arguments.value(of: "--python") ?? variables[ConfigKeys.pythonVariable]
        if isDaemon, choice != nil { return true }
        return hasPython && !hasSettingsFile && (isDaemon || Self.celeryClients.contains(command))
    }

    /// Without an app, Celery's variables may be meant for the Python workers beside this one.
    private func noteUnreadVariables(of command: String) {
        guard Self.daemons.contains(command) || Self.celeryClients.contains(command) else { return }
        // CELERY_RESULT_… are settings of the backend, and Chard's own settings read CELERY_WORKER_REVOKE….
        var names = variables.keys.filter {
            $0.hasPrefix("CELERY_\(command.uppercased())_") && command != "result"
                && !$0.hasPrefix("CELERY_WORKER_REVOKE")
        }
        if !hasSettingsFile {
            let others = ["BROKER_URL", "CELERY_BROKER", "RESULT_BACKEND"].filter { name in
                let own = name == "RESULT_BACKEND" ? "CELERY_RESULT_BACKEND" : "CELERY_BROKER_URL"
                return variables[name] != nil && variables[own] ?? variables[own + ConfigKeys.fileSuffix] == nil
            }
            names += others
        }
        guard !names.isEmpty else { return }
        note("not read without a Python app (-A or CELERY_APP): \(names.sorted().joined(separator: ", "))")
    }
}
