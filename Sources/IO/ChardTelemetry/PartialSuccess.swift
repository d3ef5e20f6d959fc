/// The spans that a receiver rejected while it accepted the others: an `ExportTraceServiceResponse`
/// (https://opentelemetry.io/docs/specs/otlp/#partial-success-1).
struct PartialSuccess: Sendable, Hashable {
    private(set) var rejected = 0
    private(set) var message = ""

    /// Nil if the receiver accepted all spans, or did not report any.
    init?(_ response: [UInt8]) {
        guard let body = Self.fields(of: response[...])?.first(where: { $0.number == 1 })?.bytes,
            let fields = Self.fields(of: body)
        else { return nil }
        for field in fields {
            if field.number == 1 { rejected = Int(clamping: field.value) }
            if field.number == 2 { message = String(decoding: field.bytes, as: UTF8.self) }
        }
        guard rejected > 0 else { return nil }
    }

    private typealias Field = (number: UInt64, value: UInt64, bytes: ArraySlice<UInt8>)

    /// The fields of a Protobuf message, for the wire types that this one uses. Nil if it is malformed.
    private static func fields(of bytes: ArraySlice<UInt8>) -> [Field]? {
        var fields: [Field] = []
        var rest = bytes
        while !rest.isEmpty {
            guard let tag = varint(&rest), let value = varint(&rest) else { return nil }
            switch tag & 7 {
            case 0: fields.append((tag >> 3, value, []))
            case 2:
                guard value <= UInt64(rest.count) else { return nil }
                fields.append((tag >> 3, 0, rest.prefix(Int(value))))
                rest = rest.dropFirst(Int(value))
            default: return nil
            }
        }
        return fields
    }

    private static func varint(_ bytes: inout ArraySlice<UInt8>) -> UInt64? {
        var value: UInt64 = 0
        for shift in stride(from: UInt64(0), to: 64, by: 7) {
            guard let byte = bytes.popFirst() else { return nil }
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        return nil
    }
}
