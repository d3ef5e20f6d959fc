/// The Kubernetes pod that a process runs in.
package struct Pod: Sendable, Hashable {
    /// The folder in which Kubernetes mounts the pod's service account.
    package static let serviceAccount = "/var/run/secrets/kubernetes.io/serviceaccount"

    package var name: String
    /// The pod's namespace, or nil if neither `POD_NAMESPACE` nor a service account names it.
    package var namespace: String?
    /// The URL of the API server, as the kubelet announces it.
    package var apiURL: String

    /// Returns nil outside Kubernetes.
    init?(environment: [String: String]) {
        func variable(_ name: String) -> String? { environment[name].flatMap { $0.isEmpty ? nil : $0 } }
        guard let host = variable("KUBERNETES_SERVICE_HOST") else { return nil }

        let isIPv6 = host.contains(":")
        let port = variable("KUBERNETES_SERVICE_PORT") ?? "443"
        apiURL = isIPv6 ? "https://[\(host)]:\(port)" : "https://\(host):\(port)"
        name = variable("POD_NAME") ?? String(Hostname.full.prefix { $0 != "." })
        namespace =
            variable("POD_NAMESPACE") ?? (try? SettingsFile.contents(of: "\(Self.serviceAccount)/namespace"))?.trimmed
    }

    /// A worker's default node name. It includes the namespace, because several namespaces can share a broker.
    package var nodename: String? { namespace.map { "celery@\(name).\($0)" } }
}
