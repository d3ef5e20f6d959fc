import CeleryWorker
import ChardConsul
import Foundation

extension ConsulService {
    /// What a process registers as.
    ///
    /// - Parameter url: Where it answers health checks, e.g. `http://0.0.0.0:8080`.
    init?(_ source: any HealthSource, at url: String, _ configuration: WorkerConfiguration) {
        let consul = configuration.consul
        guard let parts = URLComponents(string: url), let host = parts.host, let port = parts.port else { return nil }
        let bare = host.hasPrefix("[") ? String(host.dropFirst().dropLast()) : host
        let isEvery = ["0.0.0.0", "::", ""].contains(bare)
        let address = consul.address ?? (isEvery ? Hostname.full : bare)
        let name = configuration.consulService(kind: source.kind)
        var meta = ["version": ChardVersion.current, "kind": source.kind, "name": source.name]
        meta["pid"] = "\(ProcessInfo.processInfo.processIdentifier)"
        meta["host"] = Hostname.full
        if parts.scheme == "https" { meta["scheme"] = "https" }
        meta.merge(consul.meta) { $1 }
        let path = parts.path.hasSuffix("/") ? String(parts.path.dropLast()) : parts.path
        let bracketed = address.contains(":") ? "[\(address)]" : address
        self.init(
            id: "\(name)-\(source.name)",
            name: name,
            address: address,
            port: port,
            tags: Self.unique(source.tags + ["version-\(ChardVersion.current)"] + consul.tags),
            meta: meta,
            check: Check(
                url: "\(parts.scheme ?? "http")://\(bracketed):\(port)\(path)/health",
                interval: consul.checkInterval,
                timeout: consul.checkTimeout,
                deregisterAfter: consul.deregisterAfter
            ),
            sidecar: consul.sidecar ? Sidecar(upstreams: consul.upstreams) : nil
        )
    }

    /// The same service of the same machine, found by another address of it.
    func moved(to address: String) -> ConsulService {
        var service = self
        service.address = address
        var url = URLComponents(string: check.url)
        url?.host = address.contains(":") ? "[\(address)]" : address
        service.check.url = url?.string ?? check.url
        return service
    }

    private static func unique(_ tags: [String]) -> [String] {
        var seen: Set<String> = []
        return tags.filter { seen.insert($0).inserted }
    }
}
