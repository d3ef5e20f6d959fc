import CeleryProtocol
import OrderedCollections

/// Standard JSON for any value that Python can store.
package enum StrictJSON {
    /// Like `JSONWriter`, but non-finite numbers become the strings `NaN`, `Infinity` and `-Infinity`, as in Protocol
    /// Buffers (https://protobuf.dev/programming-guides/json/). Only Python accepts them unquoted.
    package static func bytes(_ value: CeleryValue) -> [UInt8] {
        JSONWriter.bytes(isStrict(value) ? value : strict(value))
    }

    private static func isStrict(_ value: CeleryValue) -> Bool {
        switch value {
        case .double(let number): number.isFinite
        case .array(let items): items.allSatisfy(isStrict)
        case .map(let map): map.values.allSatisfy(isStrict)
        default: true
        }
    }

    private static func strict(_ value: CeleryValue) -> CeleryValue {
        switch value {
        case .double(let number) where number.isNaN: .string("NaN")
        case .double(let number) where number.isInfinite: .string(number < 0 ? "-Infinity" : "Infinity")
        case .array(let items): .array(items.map(strict))
        case .map(let map): .map(map.mapValues(strict))
        default: value
        }
    }
}
