import CeleryWorker
import ChardAdmin
import ChardIO
import Foundation

/// The modes of the files that hold keys, passwords and settings.
extension SecurityAudit {
    var files: [SecurityFinding] {
        let tls = configuration.connections.map(\.tls) + [configuration.health.tls]
        var secrets: [(path: String?, name: String)] = tls.map { ($0?.keyPath, "the TLS key") }
        secrets += listenerKeyPaths.map { ($0, "the TLS key") }
        secrets += [
            (configuration.signing?.key, "the signing key"), (configuration.encryption.keyFile, "the encryption keys"),
            (configuration.consul.tokenFile, "the Consul token"),
        ]
        secrets += SecretFiles.paths.map { ($0, "the secret") }
        var seen: Set<String> = []
        return settingsFile
            + secrets.flatMap { path, name -> [SecurityFinding] in
                guard let path, seen.insert(path).inserted, let mode = Self.mode(path) else { return [] }
                return SecurityFinding.secretFile(path, holding: name, mode: mode)
            }
    }

    private var settingsFile: [SecurityFinding] {
        guard let path = configuration.file, let mode = Self.mode(path) else { return [] }
        if mode & 0o002 != 0 { return SecurityFinding.secretFile(path, holding: "the settings", mode: mode) }
        let lines = ((try? String(contentsOfFile: path, encoding: .utf8)) ?? "").split(separator: "\n")
        let keys = [configuration.consul.token].compactMap(\.self) + apiKeys
        let hasSecret = lines.contains { line in
            let setting = line.prefix { $0 != "#" }
            return setting.contains(#/:\/\/[^\/\s:@]*:(?!guest@)[^\/\s@]+@/#) || keys.contains { setting.contains($0) }
        }
        return hasSecret ? SecurityFinding.secretFile(path, holding: "the passwords in it", mode: mode) : []
    }

    /// The file's mode, without the permissions of other users if they cannot enter its directory.
    private static func mode(_ path: String) -> Int? {
        func mode(_ url: URL) -> Int? {
            (try? FileManager.default.attributesOfItem(atPath: url.path))?[.posixPermissions] as? Int
        }
        var url = URL(fileURLWithPath: path).resolvingSymlinksInPath()
        guard let own = mode(url) else { return nil }
        while url.pathComponents.count > 1 {
            url.deleteLastPathComponent()
            if let directory = mode(url), directory & 0o001 == 0 { return own & ~0o007 }
        }
        return own
    }
}
