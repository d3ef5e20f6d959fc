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

    /// The variables that only a Python app reads, each with the one that Chard reads instead.
    private static let replacedVariables: KeyValuePairs = [
        "BROKER_URL": "CELERY_BROKER_URL",
        "CELERY_BROKER": "CELERY_BROKER_URL",
        "RESULT_BACKEND": "CELERY_RESULT_BACKEND",
    ]

    /// A name that may lead to an app.
    private struct Candidate {
        /// Where the name comes from.
        enum Source {
            case variable(String)
            case option(String)
            case file(String)

            var name: String {
                switch self {
                case .variable(let name), .option(let name), .file(let name): name
                }
            }
        }

        /// What the name refers to.
        enum Kind {
            case app
            case settings
            case loader
        }

        /// The aliases of Celery's own loaders, which exist wherever Celery does.
        private static let loaderAliases: Set = ["app", "default", "django"]

        let source: Source
        let search: ModuleSearch
        /// The value for `-A` if the module exists.
        let app: String

        /// Whether the command line has the name, so that it is certainly meant for this command.
        var isOption: Bool {
            if case .option = source { true } else { false }
        }

        /// - Parameter isDoubtful: Whether the name may be meant for another program.
        init(_ name: String, of kind: Kind, from source: Source, isDoubtful: Bool) {
            let isAlias = kind == .loader && !isDoubtful && Self.loaderAliases.contains(name)
            self.source = source
            search = ModuleSearch(isAlias ? "celery" : name, isDoubtful: isDoubtful)
            app = kind == .app ? name : ImplicitApp.defaultApp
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
        if let named = PythonCommandLine(arguments) { return named.asksForHelp ? arguments : argumentsWithWorkdir }
        guard let command = line.command, mayUseApp(command) else { return arguments }

        if let app = try findApp(for: command) { return ["-A", app] + argumentsWithWorkdir }
        noteUnreadVariables(of: command)
        return arguments
    }

    /// The arguments, with `--workdir` added if only its variable is set.
    private var argumentsWithWorkdir: [String] {
        guard arguments.value(of: "--workdir") == nil, let workdir = variables["CELERY_WORKDIR"] else {
            return arguments
        }
        return ["--workdir", workdir] + arguments
    }

    private func mayUseApp(_ command: String) -> Bool {
        if Self.commandsWithoutApp.contains(command) || line.rest.contains("hash-password") { return false }
        // `PythonCommandLine` parses only a line that names an app, so it gets a placeholder.
        guard let lineWithApp = PythonCommandLine(["-A", ""] + arguments) else { return false }
        return !lineWithApp.asksForHelp
    }

    private var directory: String { arguments.value(of: "--workdir") ?? variables["CELERY_WORKDIR"] ?? "." }

    private var hasSettingsFile: Bool {
        line.rest.value(of: "--config") != nil || variables[ConfigKeys.fileVariable] != nil
            || exists("\(directory)/queues.yaml")
    }

    /// The names that may lead to an app, in Celery's order of precedence.
    private var candidates: [Candidate] {
        let all = [
            candidate(variable: "APP", of: .app, isDoubtful: true),
            candidate(variable: "CELERY_APP", of: .app, isDoubtful: false),
            candidate(option: "--config", of: .settings),
            candidate(option: "--loader", of: .loader),
            candidate(variable: "CONFIG_MODULE", of: .settings, isDoubtful: true),
            candidate(variable: "CELERY_CONFIG", of: .settings, isDoubtful: true),
            candidate(variable: "CELERY_CONFIG_MODULE", of: .settings, isDoubtful: false),
            candidate(variable: "LOADER", of: .loader, isDoubtful: true),
            candidate(variable: "CELERY_LOADER", of: .loader, isDoubtful: false),
            defaultSettingsModule,
        ]
        return all.compactMap(\.self)
    }

    private func candidate(variable: String, of kind: Candidate.Kind, isDoubtful: Bool) -> Candidate? {
        guard let name = variables[variable] else { return nil }
        return Candidate(name, of: kind, from: .variable(variable), isDoubtful: isDoubtful)
    }

    /// The value of a global option, unless it is the path of a file.
    private func candidate(option: String, of kind: Candidate.Kind) -> Candidate? {
        guard let name = line.words.value(of: option), !exists(name) else { return nil }
        return Candidate(name, of: kind, from: .option(option), isDoubtful: false)
    }

    private var defaultSettingsModule: Candidate? {
        guard !hasSettingsFile, exists("\(directory)/celeryconfig.py") else { return nil }
        return Candidate("celeryconfig", of: .settings, from: .file("celeryconfig.py"), isDoubtful: true)
    }

    /// Has Python search for the candidates, and returns the value for `-A` of the first that exists. Throws if a name
    /// that is certainly meant for the command cannot be found.
    private func findApp(for command: String) throws -> String? {
        let interpreter = arguments.value(of: "--python")
        // A name such as APP may mean something else in a deployment that has Chard's own settings.
        for candidate in candidates where !(candidate.search.isDoubtful && hasSettingsFile) {
            let outcome = search(candidate.search, interpreter, directory)
            if outcome == .found { return candidate.app }
            if candidate.search.isDoubtful { continue }

            try reportMissing(candidate, for: command, hasPython: outcome != .noPython)
            return nil
        }
        return nil
    }

    /// Throws if the command must not run without the candidate's app, and otherwise prints a note.
    private func reportMissing(_ candidate: Candidate, for command: String, hasPython: Bool) throws {
        let source = candidate.source.name
        let python = PythonProgram(interpreter: arguments.value(of: "--python"), arguments: []).interpreter
        let reason = hasPython ? "cannot find that module" : "cannot be started"
        let problem = "\(source) names \(candidate.search.name), but \(python) \(reason)"

        if candidate.isOption || needsApp(command, hasPython: hasPython) {
            throw CeleryError.notRunning(
                "\(problem); start in the app's directory, and select its interpreter with --python. "
                    + "To run without a Python app, remove \(source)"
            )
        }
        note("running without a Python app: \(problem)")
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
        let names = optionVariables(of: command) + unreplacedVariables
        guard !names.isEmpty else { return }
        note("not read without a Python app (-A or CELERY_APP): \(names.sorted().joined(separator: ", "))")
    }

    /// The variables that are set and that Celery would read as options of the command.
    private func optionVariables(of command: String) -> [String] {
        // CELERY_RESULT_… are settings of the backend, and Chard's own settings read CELERY_WORKER_REVOKE….
        guard command != "result" else { return [] }
        let prefix = "CELERY_\(command.uppercased())_"
        return variables.keys.filter { $0.hasPrefix(prefix) && !$0.hasPrefix("CELERY_WORKER_REVOKE") }
    }

    /// The variables that are set and name a server, while nothing that Chard reads takes their place.
    private var unreplacedVariables: [String] {
        guard !hasSettingsFile else { return [] }
        return Self.replacedVariables.compactMap { name, replacement in
            let isReplaced = variables[replacement] != nil || variables[replacement + ConfigKeys.fileSuffix] != nil
            return variables[name] != nil && !isReplaced ? name : nil
        }
    }
}
