public import CeleryProtocol
import OrderedCollections

/// Something that is known once the process runs: an input, or what a step has returned.
///
/// Within a longer text it is put in as in `"order \(id)"`.
@dynamicMemberLookup
public struct ProcessValue<Value>: Sendable, CustomStringConvertible {
    let path: String

    public var description: String { "{{\(path)}}" }

    /// What lies below a key of it.
    public subscript(dynamicMember key: String) -> ProcessValue<CeleryValue> { self[key] }

    /// What lies below a key of it.
    public subscript(key: String) -> ProcessValue<CeleryValue> { ProcessValue<CeleryValue>(path: "\(path).\(key)") }

    /// An item of a list; the first is 0.
    public subscript(place: Int) -> ProcessValue<CeleryValue> { ProcessValue<CeleryValue>(path: "\(path).\(place)") }
}

/// What steps can be given: a ``ProcessValue`` or a constant.
public protocol ProcessArgument {
    /// As definitions have it.
    var processArgument: CeleryValue { get }
}

extension ProcessValue: ProcessArgument {
    public var processArgument: CeleryValue { .string(description) }
}

extension CeleryValue: ProcessArgument {
    public var processArgument: CeleryValue { self }
}

extension String: ProcessArgument {
    public var processArgument: CeleryValue { .string(self) }
}

extension Int: ProcessArgument {
    public var processArgument: CeleryValue { .int(self) }
}

extension Double: ProcessArgument {
    public var processArgument: CeleryValue { .double(self) }
}

extension Bool: ProcessArgument {
    public var processArgument: CeleryValue { .bool(self) }
}

extension Optional: ProcessArgument where Wrapped: ProcessArgument {
    public var processArgument: CeleryValue { self?.processArgument ?? .null }
}

extension Array: ProcessArgument where Element: ProcessArgument {
    public var processArgument: CeleryValue { .array(map(\.processArgument)) }
}

/// In the order of the keys, so that the same code always makes the same definition.
extension Dictionary: ProcessArgument where Key == String, Value: ProcessArgument {
    public var processArgument: CeleryValue {
        .map(CeleryMap(uniqueKeysWithValues: sorted { $0.key < $1.key }.map { ($0.key, $0.value.processArgument) }))
    }
}
