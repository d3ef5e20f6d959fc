import CeleryProtocol
import OrderedCollections

/// Passes a task's tenant and gateway client on to the tasks that it sends. `_patches/owner.py` does the same.
package struct InheritedOwner: Sendable {
    /// Lists the headers that a message has inherited, with commas between them. In earlier releases it lacked them.
    package static let header = "chard_inherited"

    private var values: CeleryMap = [:]

    package init(from parent: TaskMessage) {
        for name in KeyScope.ownerHeaders {
            if let value = parent.header(name), !value.isNull { values[name] = value }
        }
    }

    package static func names(_ header: (String) -> CeleryValue?) -> [String] {
        header(Self.header)?.stringValue?.split(separator: ",").map(String.init) ?? []
    }

    /// A header that the sender has set stays as it is, even if it is null.
    package func add(to headers: inout CeleryMap) {
        let missing = values.filter { !headers.keys.contains($0.key) }
        guard !missing.isEmpty else { return }
        for (name, value) in missing { headers[name] = value }
        headers[Self.header] = .string(missing.keys.joined(separator: ","))
    }
}
