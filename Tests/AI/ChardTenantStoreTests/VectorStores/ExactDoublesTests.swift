import ChardAIClients
import Testing

@testable import ChardTenantStore

struct ExactDoublesTests {
    private static func stored(_ value: VectorValue) throws -> [String: VectorValue] {
        try ExactDoubles.encode([VectorPoint(id: "p", vector: [1], metadata: ["n": value])])[0].metadata
    }

    @Test(arguments: [0.0, 19.99, -1.5, 1e-9, 1_767_225_600.123])
    func shortNumbersAreStoredAsTheyAre(number: Double) throws {
        #expect(try Self.stored(.double(number)) == ["n": .double(number)])
    }

    @Test(arguments: [0.3, 1, -0.123_456_789_012_345_67, 1_767_225_600.123_456_7, 1.234e-30, 0x1p60, 9.87e200])
    func neighboursStayApart(middle: Double) throws {
        let numbers = (-5...5).map { VectorValue.double(middle + Double($0) * middle.ulp) }
        let stored = try numbers.map(Self.stored)
        for (number, metadata) in zip(numbers, stored) {
            #expect(ExactDoubles.decode(metadata) == ["n": number])
            if case .double(let kept) = metadata["n"] { #expect(DoubleSpelling.isStable(kept)) }
            for comparison in VectorComparison.allCases {
                let filter = try ExactDoubles.encode(comparison.filter("n", number))
                #expect(stored.map(filter.matches) == numbers.map { comparison.holds($0, number) }, "\(filter)")
            }
        }
    }

    @Test func anOutdatedExactValueIsIgnored() {
        #expect(ExactDoubles.decode(["n": 2.5, "chard.exact.n": "0.12345678901234567"]) == ["n": 2.5])
    }

    @Test func integersAreComparedWithoutRounding() {
        #expect(VectorFilter.greater("n", .double(0x1p60)).matches(["n": .int(1 << 60 + 1)]))
        #expect(VectorFilter.less("n", .double(0x1p63)).matches(["n": .int(.max)]))
        #expect(!VectorFilter.equal("n", .int(1 << 53 + 1)).matches(["n": .double(0x1p53)]))
    }
}
