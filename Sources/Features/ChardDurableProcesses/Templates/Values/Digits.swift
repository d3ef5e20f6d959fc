/// A non-negative integer of any size. Expressions limit the size, so the schoolbook algorithms are fast enough.
struct Digits: Comparable, CustomStringConvertible {
    /// Decimal digits, the least significant first, without leading zeros. Zero has none.
    private(set) var values: [UInt8]

    static let zero = Digits([])
    static let one = Digits([1])

    init(_ values: some Sequence<UInt8>) {
        self.values = Array(values)
        while self.values.last == 0 { self.values.removeLast() }
    }

    var count: Int { values.count }

    var description: String {
        guard !values.isEmpty else { return "0" }
        return String(decoding: values.reversed().map { $0 + UInt8(ascii: "0") }, as: UTF8.self)
    }

    /// The digit for this power of ten.
    subscript(position: Int) -> Int { position < count ? Int(values[position]) : 0 }

    /// The number multiplied by a power of ten. A negative power drops digits.
    func shifted(by power: Int) -> Digits {
        power >= 0 ? Digits(repeatElement(0, count: power) + values) : Digits(values.dropFirst(-power))
    }

    static func < (left: Digits, right: Digits) -> Bool {
        guard left.count == right.count else { return left.count < right.count }
        return left.values.reversed().lexicographicallyPrecedes(right.values.reversed())
    }

    static func + (left: Digits, right: Digits) -> Digits {
        carried((0...max(left.count, right.count)).map { left[$0] + right[$0] })
    }

    /// The absolute difference between the two numbers.
    func distance(to other: Digits) -> Digits {
        let (large, small) = self < other ? (other, self) : (self, other)
        return Self.carried((0..<large.count).map { large[$0] - small[$0] })
    }

    static func * (left: Digits, right: Digits) -> Digits {
        var sums = [Int](repeating: 0, count: left.count + right.count)
        for leftPosition in 0..<left.count {
            for rightPosition in 0..<right.count {
                sums[leftPosition + rightPosition] += left[leftPosition] * right[rightPosition]
            }
        }
        return carried(sums)
    }

    /// Divides by long division. The divisor must not be zero.
    func divided(by divisor: Digits) -> (quotient: Digits, remainder: Digits) {
        var quotient = [UInt8](repeating: 0, count: count)
        var remainder = Digits.zero
        for position in values.indices.reversed() {
            remainder = Digits([values[position]] + remainder.values)
            while remainder >= divisor {
                remainder = remainder.distance(to: divisor)
                quotient[position] += 1
            }
        }
        return (Digits(quotient), remainder)
    }

    /// Turns sums of digits, which may be negative or above 9, into digits by carrying.
    private static func carried(_ sums: [Int]) -> Digits {
        var carry = 0
        let digits = sums.map { sum in
            let digit = ((sum + carry) % 10 + 10) % 10
            carry = (sum + carry - digit) / 10
            return UInt8(digit)
        }
        return Digits(digits)
    }
}
