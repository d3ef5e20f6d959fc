/// Decodes in place of Foundation, which would copy every body twice.
enum Base64 {
    private static let invalid: UInt8 = 0xFF
    private static let values: [UInt8] = {
        var values = [UInt8](repeating: invalid, count: 256)
        let alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
        for (value, letter) in alphabet.utf8.enumerated() { values[Int(letter)] = UInt8(value) }
        return values
    }()

    /// Skips padding and white space. False for any other character outside the alphabet, and for a truncated text.
    static func decode(_ text: Span<UInt8>, into bytes: inout [UInt8]) -> Bool {
        let values = values
        var bits = UInt32(0)
        var count = 0
        var isValid = true
        let most = text.count / 4 * 3 + 2
        // `append(addingCapacity:)` grows an array by just what it needs, which is quadratic over a batch.
        if bytes.capacity - bytes.count < most { bytes.reserveCapacity(max(bytes.capacity * 2, bytes.count + most)) }
        bytes.append(addingCapacity: most) { output in
            for index in text.indices {
                let value = values[Int(text[index])]
                guard value != invalid else {
                    if text[index] > ASCII.space, text[index] != UInt8(ascii: "=") { isValid = false }
                    continue
                }
                bits = bits << 6 | UInt32(value)
                count &+= 6
                guard count >= 8 else { continue }
                count &-= 8
                output.append(UInt8(truncatingIfNeeded: bits &>> UInt32(truncatingIfNeeded: count)))
            }
        }
        return isValid && count != 6
    }
}
