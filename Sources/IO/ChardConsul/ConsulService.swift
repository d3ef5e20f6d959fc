import ChardHTTP
import ChardIO

/// What a process tells Consul of itself (`PUT /v1/agent/service/register`).
package struct ConsulService: Sendable, Hashable {
    /// Unique on its agent.
    package var id: String
    package var name: String
    package var address: String
    package var port: Int
    package var tags: [String]
    /// At most 64 pairs; keys of `A-Z a-z 0-9 - _`, values of at most 512 bytes.
    package var meta: [String: String]
    package var check: Check
    /// The Connect proxy beside it; nil: none.
    package var sidecar: Sidecar?

    /// The agent asks this by HTTP; 2xx is passing, 429 a warning, all else critical.
    package struct Check: Sendable, Hashable {
        package var url: String
        package var interval: Duration
        package var timeout: Duration
        /// How long it may be critical until the agent forgets the service; Consul takes a minute at least.
        package var deregisterAfter: Duration

        package init(url: String, interval: Duration, timeout: Duration, deregisterAfter: Duration) {
            self.url = url
            self.interval = interval
            self.timeout = timeout
            self.deregisterAfter = deregisterAfter
        }
    }

    package struct Sidecar: Sendable, Hashable {
        /// The local ports under which the proxy offers other services.
        package var upstreams: [String: Int]

        package init(upstreams: [String: Int]) { self.upstreams = upstreams }
    }

    package init(
        id: String,
        name: String,
        address: String,
        port: Int,
        tags: [String],
        meta: [String: String],
        check: Check,
        sidecar: Sidecar? = nil
    ) {
        self.id = id
        self.name = name
        self.address = address
        self.port = port
        self.tags = tags
        self.meta = meta
        self.check = check
        self.sidecar = sidecar
    }

    /// The body of the request.
    var json: JSONValue {
        var members: [String: JSONValue] = [
            "ID": .string(id), "Name": .string(name), "Address": .string(address), "Port": .integer(port),
            "Tags": .array(tags.map { .string($0) }), "Meta": .object(meta.mapValues { .string($0) }),
            "Check": .object([
                "CheckID": .string("service:\(id)"), "Name": .string("health of \(id)"), "HTTP": .string(check.url),
                // It is asked by its address, which certificates seldom name, and answers nothing that is secret.
                "TLSSkipVerify": .bool(true), "Interval": .string(check.interval.consulText),
                "Timeout": .string(check.timeout.consulText),
                "DeregisterCriticalServiceAfter": .string(check.deregisterAfter.consulText),
            ]),
        ]
        if let sidecar {
            let upstreams = sidecar.upstreams.sorted { $0.key < $1.key }.map { name, port in
                JSONValue.object(["DestinationName": .string(name), "LocalBindPort": .integer(port)])
            }
            let proxy: JSONValue =
                upstreams.isEmpty ? .object([:]) : .object(["Proxy": .object(["Upstreams": .array(upstreams)])])
            members["Connect"] = .object(["SidecarService": proxy])
        }
        return .object(members)
    }
}

extension Duration {
    /// As Go writes durations: `1500ms`.
    var consulText: String { "\(nanoseconds / 1_000_000)ms" }
}
