import ChardSystemCalls

extension ForkServer {
    /// A request to the server. It is sent as nine bytes: the kind, the number of a fork, and an argument.
    struct Order {
        /// The kind of a fork order. The server's owner defines all other kinds.
        static let forkKind: UInt8 = 1

        var kind: UInt8
        var forkNumber: UInt32 = 0
        var argument: UInt32
        /// The new process's socket, which is passed along with a fork order.
        var descriptor: Int32?

        /// Returns whether the whole order was written. If not, `errno` has the reason.
        func send(to socket: Int32) -> Bool {
            let bytes = [kind] + Self.bigEndianBytes(forkNumber) + Self.bigEndianBytes(argument)
            return chard_send_descriptor(socket, bytes, bytes.count, descriptor ?? -1) == bytes.count
        }

        private static func bigEndianBytes(_ word: UInt32) -> [UInt8] {
            [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: word >> $0) }
        }
    }

    /// A frame in which the server reports on a fork. It has nine bytes: the kind, the fork's number, and a value.
    enum Report {
        case forked(number: UInt32, pid: Int32)
        /// The fork's peak resident size. This report precedes `exited`.
        case peakMemory(number: UInt32, bytes: Int)
        case exited(number: UInt32, status: ExitStatus)

        private enum Kind: UInt8 {
            /// The value is the pid.
            case forked = 0xF1
            /// The value is the exit code, or the negated signal.
            case exited = 0xF2
            /// The value is in KiB.
            case peakMemory = 0xF3
        }

        private static let size = 9

        /// Returns nil for any other frame, which is meant for the server's owner.
        init?(_ frame: [UInt8]) {
            guard frame.count == Self.size, let kind = Kind(rawValue: frame[0]) else { return nil }
            let number = Self.bigEndianWord(frame[1..<5])
            let value = Int32(bitPattern: Self.bigEndianWord(frame[5...]))
            switch kind {
            case .forked: self = .forked(number: number, pid: value)
            case .peakMemory: self = .peakMemory(number: number, bytes: Int(value) * 1024)
            case .exited: self = .exited(number: number, status: value < 0 ? .signal(-value) : .code(value))
            }
        }

        private static func bigEndianWord(_ bytes: ArraySlice<UInt8>) -> UInt32 {
            bytes.reduce(0) { $0 << 8 | UInt32($1) }
        }
    }
}
