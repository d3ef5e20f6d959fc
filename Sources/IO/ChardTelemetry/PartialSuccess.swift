/// The spans that a receiver rejected while it accepted the others: an `ExportTraceServiceResponse`
/// (https://opentelemetry.io/docs/specs/otlp/#partial-success-1).
struct PartialSuccess: Sendable, Hashable {
    /// The field numbers in OTLP's messages.
    private enum FieldNumber {
        static let partialSuccess: UInt64 = 1
        static let rejectedSpans: UInt64 = 1
        static let errorMessage: UInt64 = 2
    }

    private enum WireType: UInt64 {
        case varint = 0
        case lengthDelimited = 2
    }

    private struct Field {
        var number: UInt64
        /// The value of a varint field.
        var value: UInt64 = 0
        /// The content of a length-delimited field.
        var bytes: ArraySlice<UInt8> = []
    }

    private(set) var rejected = 0
    private(set) var message = ""

    /// Returns nil if the receiver accepted all spans, or did not report any as rejected.
    init?(_ response: [UInt8]) {
        guard
            let body = Self.fields(of: response[...])?.first(where: { $0.number == FieldNumber.partialSuccess })?.bytes,
            let fields = Self.fields(of: body)
        else { return nil }
        for field in fields {
            switch field.number {
            case FieldNumber.rejectedSpans: rejected = Int(clamping: field.value)
            case FieldNumber.errorMessage: message = String(decoding: field.bytes, as: UTF8.self)
            default: break
            }
        }
        guard rejected > 0 else { return nil }
    }

    /// The fields of a Protobuf message, or nil if it is malformed or uses another wire type.
    private static func fields(of bytes: ArraySlice<UInt8>) -> [Field]? {
        var fields: [Field] = []
        var rest = bytes
        while !rest.isEmpty {
            guard let tag = varint(&rest), let value = varint(&rest) else { return nil }
            // The lowest three bits of a tag are the wire type, and the others are the field's number.
            let number = tag >> 3
            switch WireType(rawValue: tag & 0b111) {
            case .varint:
                fields.append(Field(number: number, value: value))
            case .lengthDelimited:
                guard value <= UInt64(rest.count) else { return nil }
                fields.append(Field(number: number, bytes: rest.prefix(Int(value))))
                rest = rest.dropFirst(Int(value))
            case nil:
                return nil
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
