import CeleryProtocol
import OrderedCollections

/// The headers that say whom a task works for. Tasks in different scopes never share a result.
package struct KeyScope: Sendable {
    /// The tenant, and the gateway's client.
    package static let ownerHeaders = ["tenant_id", "chard_client"]

    private var values: CeleryMap = [:]

    init() {}

    init(_ names: [String], header: (String) -> CeleryValue?) {
        for name in names {
            if let value = header(name), !value.isNull { values[name] = value }
        }
    }

    package init(ownerOf message: TaskMessage) { self.init(Self.ownerHeaders, header: message.header) }

    subscript(name: String) -> CeleryValue? { values[name] }

    /// The scope of duplicates. An inherited client is left out, so that what a gateway's task sends is still a duplicate
    /// of what the app itself sends.
    static func ofDuplicates(header: (String) -> CeleryValue?) -> KeyScope {
        let inherited = InheritedOwner.names(header)
        return KeyScope(ownerHeaders.filter { $0 == "tenant_id" || !inherited.contains($0) }, header: header)
    }

    /// Goes before a key, and is empty without headers. No JSON value begins like it, so no argument can imitate it.
    package var prefix: String {
        guard !values.isEmpty else { return "" }
        let parts = values.map { name, value in
            // As in the gateway, the tenants 7 and "7" are the same.
            let text = KeyText.loose(value)
            let isPlain = text.unicodeScalars.allSatisfy { $0.isASCII && !#" ,="[]\"#.unicodeScalars.contains($0) }
            return "\(name)=\(isPlain ? text : KeyText.json(.string(text)))"
        }
        return "[\(parts.joined(separator: ","))] "
    }
}
