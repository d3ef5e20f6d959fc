import Foundation

extension SettingsReader {
    private static let scripts = [".py", ".js", ".sh", ".rb", ".pl", ".php"]

    /// A path. One in the settings file is relative to that file.
    package func folder(_ key: ConfigKey) -> String? {
        guard let value = text(key) else { return nil }
        guard value.isFromFile else { return value.text }
        return URL(fileURLWithPath: value.text, relativeTo: URL(fileURLWithPath: context.file)).path
    }

    /// The default working directory of a command: the settings file's folder if the command's files exist only there,
    /// and otherwise nil for this process's.
    package func directory(of command: [String]) -> String? {
        let files = FileManager.default
        let folder = URL(fileURLWithPath: context.file).deletingLastPathComponent().path
        var isBeside = false
        for word in command where word.contains(".") && !word.hasPrefix("-") && !files.fileExists(atPath: word) {
            if !word.hasPrefix("/"), files.fileExists(atPath: "\(folder)/\(word)") {
                isBeside = true
            } else if Self.scripts.contains(where: word.hasSuffix) {
                context.warning("\(path): cannot find \(word) in \(files.currentDirectoryPath) or in \(folder)")
            }
        }
        return isBeside ? folder : nil
    }
}
