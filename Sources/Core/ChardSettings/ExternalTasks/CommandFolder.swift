import Foundation

extension SettingsReader {
    private static let scriptExtensions = [".py", ".js", ".sh", ".rb", ".pl", ".php"]

    /// Reads the path of a folder. A path in the settings file is relative to that file.
    package func folder(_ key: ConfigKey) -> String? {
        guard let value = text(key) else { return nil }
        guard value.isFromFile else { return value.text }
        return URL(fileURLWithPath: value.text, relativeTo: URL(fileURLWithPath: context.file)).path
    }

    /// The default working directory of a command.
    ///
    /// It is the settings file's folder if one of the command's files exists only there. Otherwise it is nil, which
    /// stands for this process's directory. A script that is in neither causes a warning.
    package func directory(of command: [String]) -> String? {
        let fileManager = FileManager.default
        let folder = URL(fileURLWithPath: context.file).deletingLastPathComponent().path
        var isBesideSettings = false
        for word in command {
            let mayBeFile = word.contains(".") && !word.hasPrefix("-")
            guard mayBeFile, !fileManager.fileExists(atPath: word) else { continue }
            if !word.hasPrefix("/"), fileManager.fileExists(atPath: "\(folder)/\(word)") {
                isBesideSettings = true
            } else if Self.scriptExtensions.contains(where: word.hasSuffix) {
                context.warning("\(path): cannot find \(word) in \(fileManager.currentDirectoryPath) or in \(folder)")
            }
        }
        return isBesideSettings ? folder : nil
    }
}
