import ArgumentParser
import CeleryWorker
import ChardServices

/// `chard settings`: a reference of the settings in queues.yaml.
struct SettingsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "settings",
        abstract: "List or search the settings of queues.yaml.",
        discussion: """
            To override a setting, set the environment variable CHARD_ followed by its path in capitals. A few \
            settings use another variable, which --json shows. Q, T, E and so on are placeholders for your own names.

            EXAMPLES:
              chard settings prefetch
              # Find the equivalent of a Celery setting
              chard settings result_expires
            """
    )

    @Argument(help: "List only the settings that contain all of these words.")
    var words: [String] = []

    @OptionGroup var output: JSONOption

    @Flag(help: .hidden)
    var markdown = false

    func run() throws {
        let settings = try matchingSettings()
        if markdown {
            print(SettingsPage.text(settings), terminator: "")
        } else if output.json {
            CeleryValue.array(settings.map(Self.value)).printAsJSON()
        } else {
            for setting in settings { print("\(setting.path)\n    \(setting.key.summary)") }
        }
    }

    /// Returns the settings that contain all words, or else the equivalent of a Celery setting. It throws if there are
    /// none.
    private func matchingSettings() throws -> [SettingsOverview.Setting] {
        let allSettings = SettingsOverview.all()
        var settings = allSettings.filter { setting in
            let text = "\(setting.path) \(setting.key.summary) \(setting.environment ?? "")".lowercased()
            return words.allSatisfy { text.contains($0.lowercased()) }
        }

        if settings.isEmpty, words.count == 1, let path = CelerySettingNames.equivalent(of: words[0]) {
            StandardError.write("note: Chard's equivalent of Celery's \(words[0]) is \(path)")
            settings = allSettings.filter { "\($0.path).".hasPrefix("\(path).") }
        }

        guard !settings.isEmpty else {
            let advice = words.count > 1 ? "try fewer words" : "try a part of the word. \(CelerySettingNames.manual)"
            throw ValidationError("no setting matches \(words.joined(separator: " and ")); \(advice)")
        }
        return settings
    }

    /// A setting as `--json` prints it.
    private static func value(_ setting: SettingsOverview.Setting) -> CeleryValue {
        [
            "setting": .string(setting.path),
            "environment": setting.environment.map(CeleryValue.string) ?? .null,
            "meaning": .string(setting.key.summary),
        ]
    }
}
