import CeleryWorker
import ChardAdmin
import ChardIO
import Foundation

/// Checks the modes of the files that hold keys, passwords and settings.
extension SecurityAudit {
    /// The findings for the settings file and for each file with a secret.
    var files: [SecurityFinding] {
        var findings = settingsFile
        var checkedPaths: Set<String> = []
        for (path, contents) in secretFiles {
            guard let path, checkedPaths.insert(path).inserted, let mode = Self.effectiveMode(ofFile: path) else {
                continue
            }
            findings += SecurityFinding.secretFile(path, holding: contents, mode: mode)
        }
        return findings
    }

    /// The files that may hold a secret, each with a description. The path is nil for one that is not configured.
    private var secretFiles: [(path: String?, contents: String)] {
        let tlsSettings = configuration.connections.map(\.tls) + [configuration.health.tls]
        var files: [(path: String?, contents: String)] = tlsSettings.map { ($0?.keyPath, "the TLS key") }
        files += listenerKeyPaths.map { ($0, "the TLS key") }
        files += [
            (configuration.signing?.key, "the signing key"),
            (configuration.encryption.keyFile, "the encryption keys"),
            (configuration.consul.tokenFile, "the Consul token"),
        ]
        files += SecretFiles.paths.map { ($0, "the secret") }
        return files
    }

    /// Others must never write the settings file, and must not read it if it contains a secret.
    private var settingsFile: [SecurityFinding] {
        guard let path = configuration.file, let mode = Self.effectiveMode(ofFile: path) else { return [] }

        let isWritableByOthers = mode & 0o002 != 0
        if isWritableByOthers { return SecurityFinding.secretFile(path, holding: "the settings", mode: mode) }

        guard containsSecret(fileAt: path) else { return [] }
        return SecurityFinding.secretFile(path, holding: "the passwords in it", mode: mode)
    }

    /// Whether a file has a token, an API key, or a URL with a password other than `guest`, outside its comments.
    private func containsSecret(fileAt path: String) -> Bool {
        let text = (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
        let keys = [configuration.consul.token].compactMap(\.self) + apiKeys
        let urlWithPassword = #/:\/\/[^\/\s:@]*:(?!guest@)[^\/\s@]+@/#
        return text.splitLines().contains { line in
            let setting = line.prefix { $0 != "#" }
            return setting.contains(urlWithPassword) || keys.contains { setting.contains($0) }
        }
    }

    /// Returns a file's mode, without the permissions of other users if they cannot enter one of the directories above
    /// it.
    private static func effectiveMode(ofFile path: String) -> Int? {
        var url = URL(fileURLWithPath: path).resolvingSymlinksInPath()
        guard let fileMode = mode(of: url) else { return nil }

        while url.pathComponents.count > 1 {
            url.deleteLastPathComponent()
            if let directoryMode = mode(of: url), directoryMode & 0o001 == 0 { return fileMode & ~0o007 }
        }
        return fileMode
    }

    private static func mode(of url: URL) -> Int? {
        let attributes = try? FileManager.default.attributesOfItem(atPath: url.path)
        return attributes?[.posixPermissions] as? Int
    }
}
