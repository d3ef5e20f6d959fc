import ChardIO

/// The connection to the Kubernetes API (`kubernetes:` in queues.yaml). In a pod, it defaults to the service account.
package struct KubernetesSettings: Sendable {
    /// The API server's URL. Nil outside a pod, unless it is configured.
    package var url: String?
    package var namespace: String?
    package var tokenFile: String?
    /// The TLS settings, or nil for an http:// URL.
    package var tls: TLSSettings?
    /// The pod that this process runs in, or nil outside Kubernetes.
    package var pod: Pod?

    /// The maximum length of a DNS subdomain.
    private static let maxNameLength = 253

    init() {}

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Kubernetes.self
        pod = reader.context.pod
        url = Self.readURL(reader) ?? pod?.apiURL
        namespace = reader.objectName(keys.namespace) ?? pod?.namespace

        let isPlain = url?.hasPrefix("http://") ?? false
        // The service account's token is never sent in clear text.
        let account = pod == nil || isPlain ? nil : Pod.serviceAccount
        tokenFile = reader.text(keys.tokenFile)?.text ?? account.map { "\($0)/token" }

        let block = reader.section(keys.tls, known: ConfigKeys.TLS.all)
        let settings = Self.readTLS(block, serviceAccount: account)
        if isPlain, block.setsAny(ConfigKeys.TLS.all) {
            reader.problem("has no effect with an http:// URL; use https:// in kubernetes.url", keys.tls)
        }
        tls = isPlain ? nil : settings
        if reader.has(keys.url) { reader.noteConnection(tls) }
    }

    /// Reads the `tls` block, without inheriting what does not suit the API server. That server has its own CA, and
    /// would treat the shared client certificate as an attempt to log in.
    ///
    /// - Parameter serviceAccount: The folder of the service account's files, if they are used.
    private static func readTLS(_ block: SettingsReader, serviceAccount: String?) -> TLSSettings {
        var tls = TLSBlock(reading: block, over: block.context.sharedTLS).settings
        if !block.has(ConfigKeys.TLS.authority), let serviceAccount { tls.authorityPath = "\(serviceAccount)/ca.crt" }
        if !block.has(ConfigKeys.TLS.certificate) {
            tls.certificatePath = nil
            tls.keyPath = nil
        }
        return tls
    }

    private static func readURL(_ reader: SettingsReader) -> String? {
        guard let value = reader.text(ConfigKeys.Kubernetes.url) else { return nil }
        let isValid = value.text.allSatisfy { $0.isASCII && !$0.isWhitespace && !"@?#".contains($0) }
        guard isValid, value.text.prefixMatch(of: /https?:\/\/[^\/]/) != nil else {
            let problem = "must be an http:// or https:// URL without a login, e.g. https://kubernetes.default.svc"
            reader.problem(problem, ConfigKeys.Kubernetes.url, at: value)
            return nil
        }
        return value.text.hasSuffix("/") ? String(value.text.dropLast()) : value.text
    }

    /// Whether Kubernetes accepts the name for an object, which must be a DNS subdomain as in RFC 1123.
    package static func isObjectName(_ name: String) -> Bool {
        let allowedBytes = "abcdefghijklmnopqrstuvwxyz0123456789-.".utf8
        guard name.utf8.count <= maxNameLength, name.utf8.allSatisfy(allowedBytes.contains) else { return false }

        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        return labels.allSatisfy { !$0.isEmpty && $0.first != "-" && $0.last != "-" }
    }
}

extension SettingsReader {
    /// Reads the name of a Kubernetes object.
    func objectName(_ key: ConfigKey) -> String? {
        guard let value = text(key) else { return nil }
        if KubernetesSettings.isObjectName(value.text) { return value.text }
        problem(
            "must be a Kubernetes name of lowercase letters, digits and hyphens, not \(value.quoted)",
            key,
            at: value
        )
        return nil
    }

    /// Reads the name of a leader election's Lease.
    package func leaseName(_ key: ConfigKey, lock: LeaderLockKind) -> String? {
        guard let name = objectName(key) else { return nil }
        if lock != .kubernetes { problem("requires lock: kubernetes", key) }
        return name
    }
}

extension ConfigKeys {
    enum Kubernetes {
        static let section = ConfigKey(
            "kubernetes",
            "The connection to the Kubernetes API, for Leases and autoscaling. A pod needs no settings.",
            isScalar: false
        )
        static let url = ConfigKey("url", "The API server's URL. Default: the cluster that the pod runs in.")
        static let namespace = ConfigKey(
            "namespace",
            "The namespace of the Leases and Deployments. Default: the pod's."
        )
        static let tokenFile = ConfigKey(
            "token_file",
            "A file with a bearer token, which is read for every request. Default: the pod's service account token."
        )
        static let tls = ConfigKey(
            "tls",
            "TLS settings for the API server. Default: the service account's CA, and no client certificate.",
            isScalar: false
        )
        static let all = [url, namespace, tokenFile, tls]
    }
}
