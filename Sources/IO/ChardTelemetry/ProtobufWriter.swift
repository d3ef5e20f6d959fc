/// Writes protobuf's binary format (https://protobuf.dev/programming-guides/encoding/). What is empty or zero is the
/// default, and not written.
struct ProtobufWriter {
    private(set) var bytes: [UInt8] = []

    private enum WireType: UInt64 {
        case varint = 0
        case fixed64 = 1
        case lengthDelimited = 2
    }

    mutating func add(_ field: UInt64, _ text: String) {
        if !text.isEmpty { choose(field, text) }
    }

    mutating func add(_ field: UInt64, _ number: Int) {
        if number != 0 { choose(field, Int64(number)) }
    }

    mutating func add(_ field: UInt64, fixed number: UInt64) {
        if number != 0 { choose(field, fixed: number) }
    }

    /// Bytes that are given as whole words, the first byte in the highest bits.
    mutating func add(_ field: UInt64, words: UInt64...) {
        tag(field, .lengthDelimited)
        varint(UInt64(words.count * 8))
        for word in words {
            for shift in stride(from: 56, through: 0, by: -8) { bytes.append(UInt8(truncatingIfNeeded: word >> shift)) }
        }
    }

    /// A message, also if it is empty.
    mutating func add(_ field: UInt64, message: (inout ProtobufWriter) -> Void) {
        tag(field, .lengthDelimited)
        var place = bytes.count
        bytes.append(0)
        message(&self)
        // Most are short; a length that needs more than the one byte moves what was written.
        var length = bytes.count - place - 1
        while length > 0x7F {
            bytes[place] = UInt8(truncatingIfNeeded: length) | 0x80
            length >>= 7
            place += 1
            bytes.insert(0, at: place)
        }
        bytes[place] = UInt8(length)
    }

    /// Fields that were written before.
    mutating func append(_ fields: [UInt8]) { bytes += fields }

    // A field of a `oneof` is written with its default too: that it is there says which it is.

    mutating func choose(_ field: UInt64, _ number: Int64) {
        tag(field, .varint)
        varint(UInt64(bitPattern: number))
    }

    mutating func choose(_ field: UInt64, fixed number: UInt64) {
        tag(field, .fixed64)
        for shift in stride(from: 0, to: 64, by: 8) { bytes.append(UInt8(truncatingIfNeeded: number >> shift)) }
    }

    mutating func choose(_ field: UInt64, _ text: String) {
        tag(field, .lengthDelimited)
        varint(UInt64(text.utf8.count))
        bytes.append(contentsOf: text.utf8)
    }

    private mutating func tag(_ field: UInt64, _ type: WireType) { varint(field << 3 | type.rawValue) }

    private mutating func varint(_ number: UInt64) {
        var rest = number
        while rest > 0x7F {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }
}
