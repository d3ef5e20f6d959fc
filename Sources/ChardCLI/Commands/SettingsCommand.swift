import ArgumentParser
import CeleryWorker

/// `chard settings`: what may stand in queues.yaml, to look things up.
struct SettingsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "settings",
        abstract: "List all settings of queues.yaml, or those with a word in name or meaning.",
        discussion: """
            Each may be overridden by an environment variable: CHARD_ and its path in capitals, unless --json names \
            another. Q, T, E and so on stand for names of your own.
            """
    )

    @Argument(help: "Only settings with all of these words.")
    var words: [String] = []

    @OptionGroup var output: JSONOption

    @Flag(help: .hidden)
    var markdown = false

    func run() throws {
        let settings = SettingsOverview.all().filter { setting in
            let text = "\(setting.path) \(setting.key.summary) \(setting.environment ?? "")".lowercased()
            return words.allSatisfy { text.contains($0.lowercased()) }
        }
        guard !settings.isEmpty else {
            throw ValidationError("no setting has \(words.joined(separator: " and ")) in it")
        }
        guard !markdown else { return print(SettingsPage.text(settings), terminator: "") }
        guard !output.json else {
            return CeleryValue.array(
                settings.map { setting in
                    [
                        "setting": .string(setting.path),
                        "environment": setting.environment.map(CeleryValue.string) ?? .null,
                        "meaning": .string(setting.key.summary),
                    ]
                }
            ).printAsJSON()
        }
        for setting in settings { print("\(setting.path)\n    \(setting.key.summary)") }
    }
}

/// The page of the manual that lists them: docs/all-settings.md.
private enum SettingsPage {
    static func text(_ settings: [SettingsOverview.Setting]) -> String {
        var text = """
            # All settings

            Written by `chard settings --markdown`; `chard settings WORD` looks in the same list. What the most important ones
            are for stands on [Settings](settings.md). Q, T, E and so on stand for names of your own. Each setting that is a single
            value has an environment variable, `CHARD_` and its path in capitals; where it has another one, that is named.

            """
        var section = ""
        for setting in settings {
            let own = String(setting.path.prefix { $0 != "." })
            if own != section {
                section = own
                text += "\n## \(section)\n\n| setting | meaning |\n|---|---|\n"
            }
            let variable = setting.key.environment.map { " Variable: `\($0)`." } ?? ""
            text += "| `\(setting.path)` | \(escaped(setting.key.summary))\(variable) |\n"
        }
        return text
    }

    /// Without what a table would take for its own.
    private static func escaped(_ summary: String) -> String {
        summary.replacing("|", with: "\\|").replacing("<", with: "&lt;").replacing("*", with: "\\*")
    }
}
