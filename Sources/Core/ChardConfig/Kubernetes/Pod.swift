/// The Kubernetes pod that a process runs in.
package struct Pod: Sendable, Hashable {
    package static let serviceAccount = "/var/run/secrets/kubernetes.io/serviceaccount"

    package var name: String
    /// Nil if neither `POD_NAMESPACE` nor a service account names it.
    package var namespace: String?
    /// The API server, as the kubelet announces it.
    package var apiURL: String

    /// Nil outside Kubernetes.
    init?(environment: [String: String]) {
        func variable(_ name: String) -> String? { environment[name].flatMap { $0.isEmpty ? nil : $0 } }
        guard let host = variable("KUBERNETES_SERVICE_HOST") else { return nil }
        apiURL = "https://\(host.contains(":") ? "[\(host)]" : host):\(variable("KUBERNETES_SERVICE_PORT") ?? "443")"
        name = variable("POD_NAME") ?? String(Hostname.full.prefix { $0 != "." })
        namespace =
            variable("POD_NAMESPACE") ?? (try? SettingsFile.contents(of: "\(Self.serviceAccount)/namespace"))?.trimmed
    }

    /// Pod names are unique only within a namespace, but several namespaces can share a broker.
    package var nodename: String? { namespace.map { "celery@\(name).\($0)" } }
}
