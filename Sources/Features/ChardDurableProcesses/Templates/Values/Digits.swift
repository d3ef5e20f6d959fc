/// A non-negative integer of any size. Expressions limit the size, so the schoolbook algorithms are fast enough.
struct Digits: Comparable, CustomStringConvertible {
    /// Decimal digits, the least significant first, without leading zeros. Zero has none.
    private(set) var places: [UInt8]

    static let zero = Digits([])
    static let one = Digits([1])

    init(_ places: some Sequence<UInt8>) {
        self.places = Array(places)
        while self.places.last == 0 { self.places.removeLast() }
    }

    var count: Int { places.count }

    var description: String {
        places.isEmpty ? "0" : String(decoding: places.reversed().map { $0 + 48 }, as: UTF8.self)
    }

    subscript(place: Int) -> Int { place < count ? Int(places[place]) : 0 }

    /// Multiplied by a power of ten. A negative power drops digits.
    func shifted(by power: Int) -> Digits {
        power >= 0 ? Digits(repeatElement(0, count: power) + places) : Digits(places.dropFirst(-power))
    }

    static func < (left: Digits, right: Digits) -> Bool {
        guard left.count == right.count else { return left.count < right.count }
        return left.places.reversed().lexicographicallyPrecedes(right.places.reversed())
    }

    static func + (left: Digits, right: Digits) -> Digits {
        carrying((0...max(left.count, right.count)).map { left[$0] + right[$0] })
    }

    /// The distance between the two.
    func distance(to other: Digits) -> Digits {
        let (large, small) = self < other ? (other, self) : (self, other)
        return Self.carrying((0..<large.count).map { large[$0] - small[$0] })
    }

    static func * (left: Digits, right: Digits) -> Digits {
        var sums = [Int](repeating: 0, count: left.count + right.count)
        for one in 0..<left.count {
            for other in 0..<right.count { sums[one + other] += left[one] * right[other] }
        }
        return carrying(sums)
    }

    /// Long division. The divisor must not be zero.
    func divided(by divisor: Digits) -> (quotient: Digits, remainder: Digits) {
        var quotient = [UInt8](repeating: 0, count: count)
        var remainder = Digits.zero
        for place in places.indices.reversed() {
            remainder = Digits([places[place]] + remainder.places)
            while remainder >= divisor {
                remainder = remainder.distance(to: divisor)
                quotient[place] += 1
            }
        }
        return (Digits(quotient), remainder)
    }

    private static func carrying(_ sums: [Int]) -> Digits {
        var carry = 0
        return Digits(
            sums.map { sum in
                let digit = ((sum + carry) % 10 + 10) % 10
                carry = (sum + carry - digit) / 10
                return UInt8(digit)
            }
        )
    }
}
