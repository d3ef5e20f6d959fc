import ChardIO

/// What all readers of one load share: the layers above the file, and what was found to be wrong.
package final class SettingsContext {
    /// The file as problems name it.
    package let file: String
    let environment: [String: String]
    /// Nil outside Kubernetes.
    package let pod: Pod?
    /// Values by setting path, each with the option that gave it; they win over the environment.
    package let overrides: [String: (text: String, option: String)]
    private(set) var problems: [ConfigurationProblem] = []
    package private(set) var warnings: [String] = []
    /// Whether `consul.url` is set; known to the sections that are read after it.
    package var hasConsul = false
    /// The `environment` setting, which is read before all sections.
    package var deployment = DeploymentEnvironment()
    /// The top-level `tls` block and `proxy`, which are read before all sections.
    package var sharedTLS = TLSBlock()
    package var proxy: HTTPProxy?
    package var tls: TLSSettings { sharedTLS.settings }
    /// The outgoing connections that were read so far.
    package var connections: [ConnectionSecurity] = []
    /// What each section may hold, as it is read; nil when nobody wants to know.
    package var sections: [(path: String, known: [ConfigKey])]?
    /// The forms that each setting accepts, by path; nil unless a schema is being generated.
    package var forms: [String: [SettingForm]]?
    /// Environment variables that mean something in this load.
    private(set) var knownVariables: Set<String> = [
        ConfigKeys.fileVariable, ConfigKeys.pythonVariable, "CHARD_APP_VERSION",
    ]
    /// What the files named by variables hold, by variable, so that each is read and complained of once.
    private var fileTexts: [String: String?] = [:]

    package init(file: String, environment: [String: String], overrides: [String: (text: String, option: String)]) {
        self.file = file
        self.environment = ServiceLinks.removed(from: Self.named(environment))
        pod = Pod(environment: environment)
        self.overrides = overrides
    }

    package func problem(_ message: String, key: String, line: Int?, source: String? = nil) {
        let problem = ConfigurationProblem(source: source ?? file, line: line, key: key, message: message)
        if !problems.contains(problem) { problems.append(problem) }
    }

    /// Removes the problems of the variables with this prefix, and returns them.
    package func takeProblems(ofVariables prefix: String) -> [ConfigurationProblem] {
        let isTaken = { (problem: ConfigurationProblem) in problem.line == nil && problem.source.hasPrefix(prefix) }
        defer { problems.removeAll(where: isTaken) }
        return problems.filter(isTaken)
    }

    package func warning(_ text: String) {
        if !warnings.contains(text) { warnings.append(text) }
    }

    func know(_ variables: [String]) { knownVariables.formUnion(variables) }

    /// With the names that were meant: a file of variables may begin with a byte order mark.
    private static func named(_ environment: [String: String]) -> [String: String] {
        var named = environment
        for (name, value) in environment where name.unicodeScalars.contains(where: { !$0.isASCII }) {
            if named[name.trimmed] == nil { named[name.trimmed] = value }
        }
        return named
    }

    /// The value of a variable, if it is set and not empty; without the line end of a file that Windows saved.
    package func variable(_ name: String) -> String? {
        knownVariables.insert(name)
        guard let value = environment[name], !value.trimmed.isEmpty else { return nil }
        return Self.oneLine(value)
    }

    /// Without byte order mark and line ends.
    private static func oneLine(_ text: String) -> String {
        let line = text.unicodeScalars.drop { TypedText.isMargin($0) && $0 != " " }
        let end = line.lastIndex { !TypedText.isMargin($0) || $0 == " " }
        return end.map { String(line[...$0]) } ?? ""
    }

    /// The text of the file that a variable names (``ConfigKeys/fileSuffix``), without the newline at its end; nil when
    /// the variable is not set, or the file can't be used.
    func text(ofFileIn name: String) -> String? {
        if let text = fileTexts[name] { return text }
        let text = variable(name).flatMap { path in readFile(path, named: name) }
        fileTexts[name] = .some(text)
        return text
    }

    private func readFile(_ path: String, named name: String) -> String? {
        let plain = String(name.dropLast(ConfigKeys.fileSuffix.count))
        guard variable(plain) == nil else {
            problem("set either \(plain) or \(name), not both", key: "", line: nil, source: name)
            return nil
        }
        do throws(SettingsFile.Problem) {
            let text = try SettingsFile.contents(of: path)
            SecretFiles.read(path, text)
            if !text.trimmed.isEmpty { return Self.oneLine(text) }
            problem("\(path) is empty; it must contain the value", key: "", line: nil, source: name)
        } catch {
            problem("cannot read \(path): \(error)", key: "", line: nil, source: name)
        }
        return nil
    }

    /// Says which `CHARD_…` variables mean nothing, once everything has been read.
    package func warnOfUnknownVariables() {
        let foreign = ["CHARD_TEST_", "CHARD_BENCH_", "CHARD_INSTANCE", "CHARD_URL", "CHARD_IMAGE"]
        for name in environment.keys.sorted() where name.hasPrefix("CHARD_") && !knownVariables.contains(name) {
            guard !foreign.contains(where: name.hasPrefix) else { continue }
            let near = Suggestion.nearest(to: name, among: knownVariables.sorted())
            warning(
                "environment variable \(name) is not a known setting" + (near.map { "; did you mean \($0)?" } ?? "")
            )
        }
    }

    /// Throws what was found wrong: command line and environment first, then by line.
    package func throwProblems() throws(ConfigurationError) {
        guard !problems.isEmpty else { return }
        let order = problems.enumerated().sorted { a, b in
            let (first, second) = (a.element.line ?? 0, b.element.line ?? 0)
            return first == second ? a.offset < b.offset : first < second
        }
        throw ConfigurationError(problems: order.map(\.element))
    }
}
