/// Writes Redis commands in RESP's array form into a byte buffer, without intermediate arrays.
///
/// A command is `begin(n)` followed by exactly `n` arguments. Source: redis.io, "Redis serialization protocol
/// specification".
package enum RESPWriter {
    private static let star = UInt8(ascii: "*")
    private static let dollar = UInt8(ascii: "$")
    private static let zero = UInt8(ascii: "0")
    /// A mark, the digits of the largest number, two line ends.
    private static let headRoom = 1 + 20 + 4

    /// Starts a command of `count` arguments; its name is the first of them.
    package static func begin(_ count: Int, into buffer: inout [UInt8]) {
        write(atMost: headRoom, into: &buffer) { writeHead(star, count, to: $0) }
    }

    /// Appends one argument.
    package static func append(_ argument: [UInt8], into buffer: inout [UInt8]) {
        argument.withUnsafeBytes { append($0, UnsafeRawBufferPointer(start: nil, count: 0), into: &buffer) }
    }

    /// Appends one argument.
    package static func append(_ argument: ArraySlice<UInt8>, into buffer: inout [UInt8]) {
        argument.withUnsafeBytes { append($0, UnsafeRawBufferPointer(start: nil, count: 0), into: &buffer) }
    }

    /// Appends one argument.
    package static func append(_ argument: Span<UInt8>, into buffer: inout [UInt8]) {
        argument.withUnsafeBytes { append($0, UnsafeRawBufferPointer(start: nil, count: 0), into: &buffer) }
    }

    /// Appends one argument in UTF-8.
    package static func append(_ argument: String, into buffer: inout [UInt8]) {
        append(prefix: [], argument, into: &buffer)
    }

    /// Appends one argument made of two parts, such as a key from its prefix and an id.
    package static func append(prefix: [UInt8], _ rest: String, into buffer: inout [UInt8]) {
        var rest = rest
        rest.withUTF8 { text in
            prefix.withUnsafeBytes { append($0, UnsafeRawBufferPointer(text), into: &buffer) }
        }
    }

    /// Appends one argument made of two parts, such as a key from its prefix and an id.
    package static func append(prefix: [UInt8], _ rest: Span<UInt8>, into buffer: inout [UInt8]) {
        rest.withUnsafeBytes { text in
            prefix.withUnsafeBytes { append($0, text, into: &buffer) }
        }
    }

    /// Appends a number as one argument in decimal digits.
    package static func append(_ number: Int, into buffer: inout [UInt8]) {
        append(String(number), into: &buffer)
    }

    /// Appends a number as one argument, as `String(number, radix: 16)` has it.
    package static func append(hex number: UInt64, into buffer: inout [UInt8]) {
        let count = max(1, (UInt64.bitWidth - number.leadingZeroBitCount + 3) / 4)
        write(atMost: headRoom + 16, into: &buffer) { room in
            let start = writeHead(dollar, count, to: room)
            let digits = number << (UInt64.bitWidth - 4 * count)
            room.storeBytes(of: hexDigits(digits >> 32), toByteOffset: start, as: UInt64.self)
            room.storeBytes(of: hexDigits(digits & 0xFFFF_FFFF), toByteOffset: start + 8, as: UInt64.self)
            return endLine(room, at: start + count)
        }
    }

    /// Appends a key and a value twice, as the arguments of two commands.
    ///
    /// - Parameter heads: The encoded bytes before each pair.
    package static func appendTwice(
        prefix: [UInt8],
        _ key: String,
        _ value: [UInt8],
        after heads: (first: [UInt8], second: [UInt8]),
        into buffer: inout [UInt8]
    ) {
        let key = key.utf8.span
        let pairRoom = 2 * headRoom + prefix.count + key.count + value.count
        write(atMost: heads.first.count + heads.second.count + 2 * pairRoom, into: &buffer) { room in
            let start = heads.first.withUnsafeBytes { copy($0, to: room, at: 0) }
            var end = writeHead(dollar, prefix.count + key.count, to: room, at: start)
            end = prefix.withUnsafeBytes { copy($0, to: room, at: end) }
            end = endLine(room, at: key.withUnsafeBytes { copy($0, to: room, at: end) })
            end = writeHead(dollar, value.count, to: room, at: end)
            end = endLine(room, at: value.withUnsafeBytes { copy($0, to: room, at: end) })
            let pair = UnsafeRawBufferPointer(rebasing: room[start..<end])
            return copy(pair, to: room, at: heads.second.withUnsafeBytes { copy($0, to: room, at: end) })
        }
    }

    /// An argument's bytes made once, for arguments that many commands share: append them as they are.
    package static func encoded(_ argument: String) -> [UInt8] {
        var buffer: [UInt8] = []
        append(argument, into: &buffer)
        return buffer
    }

    /// The same for the start of a command of `count` arguments, its name among them.
    package static func begun(_ count: Int, _ name: String) -> [UInt8] {
        var buffer: [UInt8] = []
        begin(count, into: &buffer)
        append(name, into: &buffer)
        return buffer
    }

    private static func append(
        _ first: UnsafeRawBufferPointer,
        _ second: UnsafeRawBufferPointer,
        into buffer: inout [UInt8]
    ) {
        let count = first.count + second.count
        write(atMost: headRoom + count, into: &buffer) { room in
            let start = writeHead(dollar, count, to: room)
            return endLine(room, at: copy(second, to: room, at: copy(first, to: room, at: start)))
        }
    }

    /// - Parameter fill: Gets the free room, and returns how much of it is used.
    @inline(__always)
    private static func write(
        atMost count: Int,
        into buffer: inout [UInt8],
        _ fill: (UnsafeMutableRawBufferPointer) -> Int
    ) {
        // `append(addingCapacity:)` grows an array by just what it needs, which is quadratic over many arguments.
        if buffer.capacity - buffer.count < count {
            buffer.reserveCapacity(max(buffer.capacity * 2, buffer.count + count))
        }
        buffer.append(addingCapacity: count) { output in
            output.withUnsafeMutableBufferPointer { room, used in
                used += fill(UnsafeMutableRawBufferPointer(UnsafeMutableBufferPointer(rebasing: room[used...])))
            }
        }
    }

    @inline(__always)
    private static func copy(
        _ bytes: UnsafeRawBufferPointer,
        to room: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) -> Int {
        guard let source = bytes.baseAddress, let start = room.baseAddress else { return offset }
        precondition(bytes.count <= room.count &- offset)
        (start + offset).copyMemory(from: source, byteCount: bytes.count)
        return offset &+ bytes.count
    }

    /// - Returns: Where the line ends.
    @inline(__always)
    private static func endLine(_ room: UnsafeMutableRawBufferPointer, at offset: Int) -> Int {
        room[offset] = 13
        room[offset + 1] = 10
        return offset + 2
    }

    /// - Returns: Where the line ends.
    @inline(__always)
    private static func writeHead(
        _ mark: UInt8,
        _ count: Int,
        to room: UnsafeMutableRawBufferPointer,
        at offset: Int = 0
    ) -> Int {
        room[offset] = mark
        var rest = count.magnitude
        let last = offset &+ digitCount(rest)
        var index = last
        while index > offset {
            room[index] = zero &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
            index &-= 1
        }
        return endLine(room, at: last &+ 1)
    }

    /// The eight digits of a 32-bit number, in the order of their bytes in memory.
    @inline(__always)
    private static func hexDigits(_ number: UInt64) -> UInt64 {
        let ones: UInt64 = 0x0101_0101_0101_0101
        var values = (number | number << 16) & 0x0000_FFFF_0000_FFFF
        values = (values | values << 8) & 0x00FF_00FF_00FF_00FF
        values = (values | values << 4) & (15 * ones)
        // Adding 6 carries into the next bit where a value is 10 or more. "a" is 39 above the character after "9".
        let isLetter = (values &+ 6 * ones) >> 4 & ones
        return (values &+ UInt64(zero) * ones &+ 39 * isLetter).bigEndian
    }

    @inline(__always)
    private static func digitCount(_ number: UInt) -> Int {
        var count = 1
        var rest = number / 10
        while rest > 0 {
            count += 1
            rest /= 10
        }
        return count
    }
}
