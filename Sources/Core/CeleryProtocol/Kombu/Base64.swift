/// A Base64 decoder that appends to an existing buffer. Foundation's would copy every body twice.
enum Base64 {
    private static let invalid: UInt8 = 0xFF
    /// The 6-bit value of each byte, or `invalid`.
    private static let values: [UInt8] = {
        var values = [UInt8](repeating: invalid, count: 256)
        let alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
        for (value, letter) in alphabet.utf8.enumerated() { values[Int(letter)] = UInt8(value) }
        return values
    }()

    /// Appends the decoded text, skipping padding and white space.
    ///
    /// - Returns: False if the text is truncated, or has any other character outside the alphabet.
    static func decode(_ text: Span<UInt8>, into bytes: inout [UInt8]) -> Bool {
        let values = values
        var bits = UInt32(0)
        var bitCount = 0
        var isValid = true

        let maxSize = text.count / 4 * 3 + 2
        // `append(addingCapacity:)` grows an array by just what it needs, which is quadratic over a batch.
        if bytes.capacity - bytes.count < maxSize {
            bytes.reserveCapacity(max(bytes.capacity * 2, bytes.count + maxSize))
        }
        bytes.append(addingCapacity: maxSize) { output in
            for index in text.indices {
                let value = values[Int(text[index])]
                guard value != invalid else {
                    if text[index] > ASCII.space, text[index] != UInt8(ascii: "=") { isValid = false }
                    continue
                }
                bits = bits << 6 | UInt32(value)
                bitCount &+= 6
                guard bitCount >= 8 else { continue }
                bitCount &-= 8
                output.append(UInt8(truncatingIfNeeded: bits &>> UInt32(truncatingIfNeeded: bitCount)))
            }
        }
        // One character on its own at the end cannot encode a byte.
        return isValid && bitCount != 6
    }
}
