import ChardSettings
import Foundation

extension DeploymentEnvironment {
    /// The environment for a Python app that is about to be imported. An import may already send tasks, so this cannot
    /// wait for the full settings, which include the app's. Problems are reported when those load.
    ///
    /// - Parameter arguments: The command line, for `--config` and `--workdir`.
    static func beforeImport(arguments: [String], variables: [String: String]) -> DeploymentEnvironment {
        DeploymentEnvironment(reading: settingsBeforeImport(arguments: arguments, variables: variables))
    }

    /// The file and the variables, without the app's settings.
    static func settingsBeforeImport(arguments: [String], variables: [String: String]) -> SettingsReader {
        let folder = values(of: "--workdir", in: arguments).last ?? "."
        // Before the command, --config is Celery's option and names a Python module.
        let named = values(of: "--config", in: arguments).last { FileManager.default.fileExists(atPath: $0) }
        let path =
            named ?? variables[ConfigKeys.fileVariable].flatMap { $0.isEmpty ? nil : $0 } ?? "\(folder)/queues.yaml"
        let context = SettingsContext(file: path, environment: variables, overrides: [:])
        let node = (try? SettingsFile.contents(of: path)).flatMap { YAMLDocument.compose($0, context: context) }
        return SettingsReader(node, path: "", line: nil, known: nil, context: context)
    }

    private static func values(of option: String, in arguments: [String]) -> [String] {
        zip([""] + arguments, arguments.prefix { $0 != "--" }).compactMap { previous, word in
            previous == option ? word : word.hasPrefix(option + "=") ? String(word.dropFirst(option.count + 1)) : nil
        }
    }
}
