/// Cuts a stream into frames: four bytes of length, big end first, then so many bytes.
package struct FrameReader {
    /// A damaged length must not allocate gigabytes. A longer frame grows as it arrives.
    private static let largestReservation = 16 << 20

    /// Complete frames, of which the first `taken` have been returned.
    private var frames: [[UInt8]] = []
    private var taken = 0
    /// The frame that is arriving. It has its own array from the start, so that each byte is copied once.
    private var partial: [UInt8] = []
    private var length = 0
    private var lengthBytes = 0

    package init() {}

    package mutating func append(_ bytes: ArraySlice<UInt8>) {
        var rest = bytes
        while true {
            while lengthBytes < 4 {
                guard let byte = rest.popFirst() else { return }
                (length, lengthBytes) = (length << 8 | Int(byte), lengthBytes + 1)
            }
            if partial.isEmpty { partial.reserveCapacity(min(length, Self.largestReservation)) }
            let piece = rest.prefix(length - partial.count)
            partial.append(contentsOf: piece)
            guard partial.count == length else { return }
            frames.append(exchange(&partial, with: []))
            (length, lengthBytes) = (0, 0)
            rest = rest.dropFirst(piece.count)
        }
    }

    /// The next whole frame; nil when more bytes must come first.
    package mutating func next() -> [UInt8]? {
        guard taken < frames.count else { return nil }
        let frame = exchange(&frames[taken], with: [])
        taken += 1
        if taken == frames.count {
            frames.removeAll(keepingCapacity: true)
            taken = 0
        }
        return frame
    }

    /// The frame around a payload; nil when it is too long for the four bytes.
    package static func frame(_ payload: [UInt8]) -> [UInt8]? {
        guard let length = UInt32(exactly: payload.count) else { return nil }
        var frame: [UInt8] = []
        frame.reserveCapacity(payload.count + 4)
        for shift in stride(from: UInt32(24), through: 0, by: -8) {
            frame.append(UInt8(truncatingIfNeeded: length >> shift))
        }
        frame.append(contentsOf: payload)
        return frame
    }
}
