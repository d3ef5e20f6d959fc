public import CeleryProtocol
import OrderedCollections

/// A value that is known when the process runs, such as an input or the result of a step.
///
/// You can interpolate it in a string, as in `"order \(id)"`.
@dynamicMemberLookup
public struct ProcessValue<Value>: Sendable, CustomStringConvertible {
    /// The reference as an expression writes it, such as `reserve.result.id`.
    let path: String

    public var description: String { "{{\(path)}}" }

    /// The value of a key.
    public subscript(dynamicMember key: String) -> ProcessValue<CeleryValue> { self[key] }

    /// The value of a key.
    public subscript(key: String) -> ProcessValue<CeleryValue> {
        let isPath = (try? TemplatePath(key[...])) != nil
        let quoted = key.unicodeScalars.map { $0 == "\\" || $0 == "'" ? "\\\($0)" : String($0) }.joined()
        return ProcessValue<CeleryValue>(path: isPath ? "\(path).\(key)" : "\(path)['\(quoted)']")
    }

    /// An item of a list. The first is 0.
    public subscript(index: Int) -> ProcessValue<CeleryValue> { ProcessValue<CeleryValue>(path: "\(path).\(index)") }
}

/// An argument of a step: a ``ProcessValue`` or a constant.
public protocol ProcessArgument {
    /// The argument as a definition writes it.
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

/// The keys are sorted, so that the same code always produces the same definition.
extension Dictionary: ProcessArgument where Key == String, Value: ProcessArgument {
    public var processArgument: CeleryValue {
        let pairs = sorted { $0.key < $1.key }.map { key, value in (key, value.processArgument) }
        return .map(CeleryMap(uniqueKeysWithValues: pairs))
    }
}
