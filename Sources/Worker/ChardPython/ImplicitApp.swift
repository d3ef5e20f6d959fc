import ChardServices
import ChardSettings
import Foundation

/// Finds the app of a command line without `-A` where Celery does: in variables, or as a module of settings.
///
/// Services often share their variables, so a name that Python cannot find may be meant for another container.
package struct ImplicitApp {
    /// Celery's default app, which takes its settings from a module. `command_line.py` knows this name.
    private static let defaultApp = "celery:current_app"
    /// The commands that need no app. A health check, for example, must not wait for an import.
    private static let commandsWithoutApp: Set = ["help", "init", "probe", "schema"]
    private static let daemons: Set = ["worker", "beat"]
    private static let celeryClients: Set = ["call", "control", "events", "inspect", "purge", "result", "status"]

    /// A name that may lead to an app.
    private struct Candidate {
        /// The variable, option or file that has the name.
        let source: String
        let search: ModuleSearch
        /// The value for `-A` if the module exists.
        let app: String

        /// Returns nil if the source has no value.
        ///
        /// - Parameters:
        ///   - isDoubtful: Whether the value may be meant for another program.
        ///   - isApp: Whether the value names an app, and not a module of settings or a loader.
        init?(_ source: String, _ value: String?, isDoubtful: Bool, isApp: Bool = false) {
            guard let value else { return nil }
            // These are the aliases of Celery's own loaders.
            let isAlias = source.uppercased().hasSuffix("LOADER") && ["app", "default", "django"].contains(value)
            self.source = source
            search = ModuleSearch(isAlias && !isDoubtful ? "celery" : value, isDoubtful: isDoubtful)
            app = isApp ? value : ImplicitApp.defaultApp
        }
    }

    private let arguments: [String]
    private let line: GlobalOptions
    private let variables: [String: String]

    // Tests replace these three.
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

        guard let command = line.command, !Self.commandsWithoutApp.contains(command),
            !line.rest.contains("hash-password"),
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

    /// The names that may lead to an app, in Celery's order of precedence.
    private var candidates: [Candidate] {
        let hasModule = !hasSettingsFile && exists("\(directory)/celeryconfig.py")
        let all = [
            Candidate("APP", variables["APP"], isDoubtful: true, isApp: true),
            Candidate("CELERY_APP", variables["CELERY_APP"], isDoubtful: false, isApp: true),
            Candidate("--config", module(namedBy: "--config"), isDoubtful: false),
            Candidate("--loader", module(namedBy: "--loader"), isDoubtful: false),
            Candidate("CONFIG_MODULE", variables["CONFIG_MODULE"], isDoubtful: true),
            Candidate("CELERY_CONFIG", variables["CELERY_CONFIG"], isDoubtful: true),
            Candidate("CELERY_CONFIG_MODULE", variables["CELERY_CONFIG_MODULE"], isDoubtful: false),
            Candidate("LOADER", variables["LOADER"], isDoubtful: true),
            Candidate("CELERY_LOADER", variables["CELERY_LOADER"], isDoubtful: false),
            Candidate("celeryconfig.py", hasModule ? "celeryconfig" : nil, isDoubtful: true),
        ]
        return all.compactMap(\.self)
    }

    /// The value of a global option, unless it is the path of a file.
    private func module(namedBy option: String) -> String? {
        guard let value = line.words.value(of: option), !exists(value) else { return nil }
        return value
    }

    /// The value for `-A` of the first candidate that exists. Throws if a name that is certainly meant for the command
    /// cannot be found.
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

    /// Whether continuing without the app could do harm. A worker would reject every task of the app's queues.
    private func needsApp(_ command: String, hasPython: Bool) -> Bool {
        let isDaemon = Self.daemons.contains(command)
        let choice = arguments.value(of: "--python") ?? variables[ConfigKeys.pythonVariable]
        if isDaemon, choice != nil { return true }
        return hasPython && !hasSettingsFile && (isDaemon || Self.celeryClients.contains(command))
    }

    /// Prints the variables that only a Python app would read. They are no error, because they may be meant for the
    /// Python workers beside this one.
    private func noteUnreadVariables(of command: String) {
        guard Self.daemons.contains(command) || Self.celeryClients.contains(command) else { return }
        // CELERY_RESULT_… are settings of the backend, and Chard's own settings read CELERY_WORKER_REVOKE….
        var names = variables.keys.filter {
            $0.hasPrefix("CELERY_\(command.uppercased())_") && command != "result"
                && !$0.hasPrefix("CELERY_WORKER_REVOKE")
        }
        if !hasSettingsFile {
            let replacements: KeyValuePairs = [
                "BROKER_URL": "CELERY_BROKER_URL",
                "CELERY_BROKER": "CELERY_BROKER_URL",
                "RESULT_BACKEND": "CELERY_RESULT_BACKEND",
            ]
            for (name, own) in replacements where variables[name] != nil {
                let isOwnSet = variables[own] != nil || variables[own + ConfigKeys.fileSuffix] != nil
                if !isOwnSet { names.append(name) }
            }
        }
        guard !names.isEmpty else { return }
        note("not read without a Python app (-A or CELERY_APP): \(names.sorted().joined(separator: ", "))")
    }
}
