import ChardIO
import ChardSettings

/// A certificate or CA file that the settings name.
package struct CertificateFile: Sendable, Hashable {
    /// The connection or server that uses the file, such as `broker`.
    package var setting: String
    package var path: String
    package var isAuthority: Bool
    /// The key that must match the certificate.
    package var keyPath: String?

    package init(setting: String, path: String, isAuthority: Bool = false, keyPath: String? = nil) {
        self.setting = setting
        self.path = path
        self.isAuthority = isAuthority
        self.keyPath = keyPath
    }

    static func all(in tls: TLSSettings?, setting: String) -> [CertificateFile] {
        guard let tls else { return [] }
        var files: [CertificateFile] = []
        if let path = tls.certificatePath {
            files.append(CertificateFile(setting: setting, path: path, keyPath: tls.keyPath))
        }
        if let path = tls.authorityPath {
            files.append(CertificateFile(setting: setting, path: path, isAuthority: true))
        }
        return files
    }
}

extension WorkerConfiguration {
    /// For each section that only one kind of program uses, that kind. Such a section's files need not exist on other
    /// machines.
    private static let owners = [
        "monitor": "monitor",
        "gateway": "gateway",
        "relay": "relay",
        "autoscale": "autoscaler",
    ]

    /// The certificate files in these settings. A file that several settings share is listed once.
    ///
    /// - Parameters:
    ///   - kind: The `HealthSource.kind` of the program, or nil for all programs.
    ///   - servers: The TLS settings of the program's own servers, by section.
    package func certificateFiles(of kind: String?, servers: [String: TLSSettings?]) -> [CertificateFile] {
        let used = connections.filter { connection in
            let section = String(connection.setting.prefix { $0 != "." })
            guard let kind, let owner = Self.owners[section] else { return true }
            return owner == kind
        }
        var files = used.flatMap { CertificateFile.all(in: $0.tls, setting: $0.setting) }
        for (name, tls) in servers.sorted(by: { $0.key < $1.key }) {
            files += CertificateFile.all(in: tls, setting: name)
        }
        if let path = signing?.certificate { files.append(CertificateFile(setting: "signing", path: path)) }

        var seen: Set<String> = []
        return files.filter { seen.insert($0.path).inserted }
    }
}
