/// A hash of JSON values that ignores the order of members and elements. It identifies an insert that has no key.
///
/// Swift encodes a `Dictionary` or a `Set` in a different order in each process, and a redelivered task may run in
/// another process. So each member or element gets its own FNV-1a hash, and a container's hash is their sum.
struct RowsDigest {
    private static let fnvOffsetBasis: UInt64 = 0xCBF2_9CE4_8422_2325
    private static let fnvPrime: UInt64 = 0x100_0000_01B3

    /// The state of an object or array that is being read.
    private struct Container {
        /// The sum of the hashes of the members or elements that have ended.
        var sum: UInt64 = 0
        /// The hash of the member or element that is being read.
        var elementHash = RowsDigest.fnvOffsetBasis

        mutating func hash(_ input: UInt64) {
            elementHash = (elementHash ^ input) &* RowsDigest.fnvPrime
        }

        mutating func endElement() {
            sum &+= RowsDigest.mixed(elementHash)
            elementHash = RowsDigest.fnvOffsetBasis
        }
    }

    /// The hash of all values that have been added.
    private(set) var value: UInt64 = 0

    /// Adds one JSON value to the hash.
    mutating func add(_ json: [UInt8]) {
        var container = Container()
        var parents: [Container] = []
        var isInString = false
        var isEscaped = false

        for byte in json {
            if isInString {
                isInString = isEscaped || byte != UInt8(ascii: "\"")
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
                container.hash(UInt64(byte))
                continue
            }

            switch byte {
            case UInt8(ascii: " "):
                break
            case UInt8(ascii: "\""):
                isInString = true
                container.hash(UInt64(byte))
            case UInt8(ascii: "{"), UInt8(ascii: "["):
                parents.append(container)
                container = Container()
            case UInt8(ascii: ","):
                container.endElement()
            case UInt8(ascii: "}"), UInt8(ascii: "]"):
                container.endElement()
                let containerHash = Self.mixed(container.sum &+ UInt64(byte))
                container = parents.popLast() ?? Container()
                container.hash(containerHash)
            default:
                container.hash(UInt64(byte))
            }
        }

        value &+= Self.mixed(container.elementHash)
    }

    /// SplitMix64's finalizer. It spreads each bit over all others, so that sums of similar hashes do not collide.
    private static func mixed(_ number: UInt64) -> UInt64 {
        let once = (number ^ (number >> 30)) &* 0xBF58_476D_1CE4_E5B9
        let twice = (once ^ (once >> 27)) &* 0x94D0_49BB_1331_11EB
        return twice ^ (twice >> 31)
    }
}
