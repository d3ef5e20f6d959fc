/// An instance of a service, healthy or not, with what its checks say: one element of `GET /v1/health/service/NAME`.
package struct ConsulInstance: Sendable, Hashable, Decodable {
    /// Unique on its node.
    package var id: String
    package var service: String
    /// The machine's agent.
    package var node: String
    package var address: String
    /// 0: it has none.
    package var port: Int
    package var tags: [String]
    package var meta: [String: String]
    /// Those of its node among them.
    package var checks: [Check]

    package struct Check: Sendable, Hashable, Decodable {
        /// Unique on its node.
        package var id: String
        package var name: String
        /// `passing`, `warning` or `critical`.
        package var status: String
        package var output: String

        package init(id: String, name: String, status: String, output: String) {
            (self.id, self.name, self.status, self.output) = (id, name, status, output)
        }

        enum CodingKeys: String, CodingKey {
            case id = "CheckID"
            case name = "Name"
            case status = "Status"
            case output = "Output"
        }
    }

    package init(
        id: String,
        service: String,
        node: String,
        address: String,
        port: Int,
        tags: [String] = [],
        meta: [String: String] = [:],
        checks: [Check] = []
    ) {
        (self.id, self.service, self.node, self.address) = (id, service, node, address)
        (self.port, self.tags, self.meta, self.checks) = (port, tags, meta, checks)
    }

    package init(from decoder: any Decoder) throws {
        let entry = try decoder.container(keyedBy: Key.self)
        let node = try entry.nestedContainer(keyedBy: Key.self, forKey: "Node")
        let service = try entry.nestedContainer(keyedBy: Key.self, forKey: "Service")
        id = try service.decode(String.self, forKey: "ID")
        self.service = try service.decode(String.self, forKey: "Service")
        self.node = try node.decode(String.self, forKey: "Node")
        let own = try service.decodeIfPresent(String.self, forKey: "Address") ?? ""
        address = try own.isEmpty ? node.decode(String.self, forKey: "Address") : own
        port = try service.decodeIfPresent(Int.self, forKey: "Port") ?? 0
        tags = try service.decodeIfPresent([String].self, forKey: "Tags") ?? []
        meta = try service.decodeIfPresent([String: String].self, forKey: "Meta") ?? [:]
        checks = try entry.decodeIfPresent([Check].self, forKey: "Checks") ?? []
    }

    private struct Key: CodingKey, ExpressibleByStringLiteral {
        var stringValue: String
        var intValue: Int? { nil }

        init(stringLiteral text: String) { stringValue = text }
        init?(stringValue text: String) { stringValue = text }
        init?(intValue: Int) { nil }
    }
}
