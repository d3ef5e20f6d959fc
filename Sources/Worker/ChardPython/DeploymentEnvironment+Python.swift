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

    /// Reads the settings from the file and the variables, without those of the app.
    static func settingsBeforeImport(arguments: [String], variables: [String: String]) -> SettingsReader {
        let folder = arguments.value(of: "--workdir") ?? "."
        // Before the command, --config is Celery's option and names a Python module.
        let named = arguments.values(of: "--config").last { FileManager.default.fileExists(atPath: $0) }
        let fromVariable = variables[ConfigKeys.fileVariable].flatMap { $0.isEmpty ? nil : $0 }
        let path = named ?? fromVariable ?? "\(folder)/queues.yaml"
        let context = SettingsContext(file: path, environment: variables, overrides: [:])
        let node = (try? SettingsFile.contents(of: path)).flatMap { YAMLDocument.compose($0, context: context) }
        return SettingsReader(node, path: "", line: nil, known: nil, context: context)
    }
}
