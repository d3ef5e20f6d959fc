import ChardPython

extension String {
    /// The text with `-A APP` added to the commands that it suggests, so that they use the same servers as this
    /// command.
    var withAppInHints: String {
        guard contains("`chard "), let app = PythonApp.current?.program.app else { return self }

        // The reminder names the options without their values, which may contain a password.
        let arguments = CommandLine.arguments.prefix { $0 != "--" }
        let givenNames = arguments.map { argument in argument.prefix { $0 != "=" } }
        let serverOptions = ["-b", "--broker", "--result-backend", "--config", "--workdir"]
        let givenOptions = serverOptions.filter { givenNames.contains($0[...]) }
        let reminder = givenOptions.isEmpty ? "" : " (Pass the same \(givenOptions.joined(separator: " and ")).)"

        return replacing(/`chard (?!-A)/) { _ in "`chard -A \(app) " } + reminder
    }
}
