public import Foundation
public import OrderedCollections

/// A Swift value that can be passed directly as an argument of a signature.
///
/// A document's metadata accepts the strings, numbers and bools among these values.
///
/// Strings, numbers, bools, `Date`, `UUID`, `Decimal`, `URL` and `Data` conform, and so do optionals, arrays and
/// dictionaries of them. An enum with raw values only needs to declare the conformance.
public protocol CeleryValueConvertible {
    /// The value as a message carries it.
    var celeryValue: CeleryValue { get }
}

extension CeleryValueConvertible where Self: RawRepresentable, RawValue: CeleryValueConvertible {
    public var celeryValue: CeleryValue { rawValue.celeryValue }
}

extension CeleryValueConvertible where Self: FixedWidthInteger {
    public var celeryValue: CeleryValue { Boxing.integer(self) }
}

// `UInt8` does not conform, because an array of it is encoded as bytes.
extension Int: CeleryValueConvertible {}
extension Int16: CeleryValueConvertible {}
extension Int32: CeleryValueConvertible {}
extension Int64: CeleryValueConvertible {}
extension UInt: CeleryValueConvertible {}
extension UInt16: CeleryValueConvertible {}
extension UInt32: CeleryValueConvertible {}
extension UInt64: CeleryValueConvertible {}
extension Signature: CeleryValueConvertible {}

extension CeleryValue: CeleryValueConvertible {
    public var celeryValue: CeleryValue { self }
}

extension String: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .string(self) }
}

extension Substring: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .string(String(self)) }
}

extension Bool: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .bool(self) }
}

extension Double: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .double(self) }
}

extension Float: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .double(Boxing.double(self)) }
}

extension Data: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .bytes([UInt8](self)) }
}

extension URL: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .string(absoluteString) }
}

extension UUID: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .uuid(Boxing.hex(self)) }
}

extension Decimal: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .decimal(isNaN ? "NaN" : description) }
}

extension Date: CeleryValueConvertible {
    /// Python has only the years 1 to 9999. Another date becomes an invalid one, which its receiver rejects.
    public var celeryValue: CeleryValue {
        .datetime((try? Boxing.iso(self, .root)) ?? "\(timeIntervalSince1970) s since 1970")
    }
}

extension Optional: CeleryValueConvertible where Wrapped: CeleryValueConvertible {
    public var celeryValue: CeleryValue { map(\.celeryValue) ?? .null }
}

extension Array: CeleryValueConvertible where Element: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .array(map(\.celeryValue)) }
}

extension Dictionary: CeleryValueConvertible where Key == String, Value: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .map(CeleryMap(sorting: mapValues(\.celeryValue))) }
}

extension CeleryMap: CeleryValueConvertible {
    public var celeryValue: CeleryValue { .map(self) }

    /// Creates a map that is sorted by key, so that equal dictionaries give equal messages.
    package init(sorting values: [some StringProtocol: CeleryValue]) {
        let pairs = values.map { (String($0.key), $0.value) }
        self.init(uniqueKeysWithValues: pairs.sorted { left, right in left.0 < right.0 })
    }
}
