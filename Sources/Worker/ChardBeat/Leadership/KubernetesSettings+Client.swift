import ChardHTTP
import ChardKubernetes

extension KubernetesSettings {
    /// A client for the API server that these settings name.
    ///
    /// - Throws: `ServiceError` if a setting is missing or a certificate cannot be read.
    package func client() throws(ServiceError) -> KubernetesClient {
        guard let url, let namespace else {
            let reason =
                url == nil
                ? "this process is not running in a pod; set kubernetes.url and kubernetes.namespace"
                : "the namespace is unknown; set kubernetes.namespace"
            throw ServiceError(code: .unreachable, attempt: "connecting to Kubernetes", reason: reason)
        }
        return try KubernetesClient(url: url, namespace: namespace, tokenFile: tokenFile, tls: tls)
    }
}
