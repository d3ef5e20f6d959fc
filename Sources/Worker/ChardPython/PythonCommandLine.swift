/// A command line with `-A`. Only `-A` and `--python` are read here; Python parses the rest as Celery does.
struct PythonCommandLine: Equatable {
    /// The two words `-A APP`.
    private var app: [String] = []
    /// Everything but the app and the interpreter.
    private(set) var withoutApp: [String] = []
    private(set) var interpreter: String?

    /// Returns nil if no app is named.
    init?(_ arguments: [String]) {
        var rest = arguments[...]
        while rest.first != "--", let word = rest.popFirst() {
            if let name = Self.value(of: "--app", word, &rest) ?? Self.value(of: "-A", word, &rest) {
                app = ["-A", name]
            } else if let path = Self.value(of: "--python", word, &rest) {
                interpreter = path
            } else {
                withoutApp.append(word)
            }
        }
        withoutApp += rest
        if app.isEmpty { return nil }
    }

    /// The arguments with the app first, where Celery expects it.
    var arguments: [String] { app + withoutApp }
    /// The arguments of `celery worker`, for a worker program that has no subcommands.
    var asWorker: [String] { app + ["worker"] + withoutApp }

    var asksForReload: Bool { withoutApp.prefix { $0 != "--" }.contains("--reload") }

    /// The value of `--workdir`.
    var workingDirectory: String? {
        var rest = withoutApp.prefix { $0 != "--" }
        while let word = rest.popFirst() {
            if let path = Self.value(of: "--workdir", word, &rest) { return path }
        }
        return nil
    }

    var asksForHelp: Bool {
        withoutApp.prefix { $0 != "--" }.contains { ["-h", "--help", "--version"].contains($0) }
    }

    /// The value of `option` if `word` is that option. A separate value is removed from `rest`.
    private static func value(of option: String, _ word: String, _ rest: inout ArraySlice<String>) -> String? {
        if word == option { return rest.popFirst() }
        let prefix = option.hasPrefix("--") ? option + "=" : option
        return word.hasPrefix(prefix) ? String(word.dropFirst(prefix.count)) : nil
    }
}
