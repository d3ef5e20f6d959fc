import CeleryProtocol
import ChardClient
import OrderedCollections

/// The tenant and the gateway client that a step belongs to.
package struct StepOwner: Sendable, Hashable {
    private static let tenantHeader = "tenant_id"
    private static let clientHeader = "chard_client"

    /// The owner's headers, as the message has them.
    package private(set) var headers: CeleryMap = [:]

    package init(header: (String) -> CeleryValue? = { _ in .none }) {
        for name in [Self.tenantHeader, Self.clientHeader] {
            if let value = header(name), !value.isNull { headers[name] = value }
        }
        if !headers.isEmpty, let names = header(InheritedOwner.header) { headers[InheritedOwner.header] = names }
    }

    package var tenant: String? { text(Self.tenantHeader) }
    package var client: String? { text(Self.clientHeader) }

    /// Equal for the tenants 7 and "7". Nil if there is no owner.
    package var identity: [UInt8]? {
        guard !headers.isEmpty else { return nil }
        return JSONWriter.bytes(CeleryValue.array([tenant, client].map { $0.map(CeleryValue.string) ?? .null }))
    }

    /// The part of the owner that tells steps of this scope apart.
    package func within(_ scope: OnceScope) -> StepOwner {
        StepOwner { name in
            let isIncluded = scope == .client || (scope == .tenant && name != Self.clientHeader)
            return isIncluded ? headers[name] : .none
        }
    }

    /// The owner that the task had in earlier releases, which passed no headers on. Nil if it has inherited none.
    package var former: StepOwner? {
        let inherited = InheritedOwner.names { headers[$0] }
        guard inherited.contains(where: headers.keys.contains) else { return nil }
        return StepOwner { inherited.contains($0) ? .none : headers[$0] }
    }

    private func text(_ name: String) -> String? {
        headers[name].map { AgentID.text($0) ?? String(decoding: JSONWriter.bytes($0), as: UTF8.self) }
    }
}
