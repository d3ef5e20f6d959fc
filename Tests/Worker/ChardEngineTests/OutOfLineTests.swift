import Testing

@testable import ChardEngine

struct OutOfLineTests {
    private struct Fields: RareFields {
        var numbers: [Int] = []
    }

    @Test func copiesChangeIndependently() {
        var first = OutOfLine<Fields>()
        #expect(first.fields.numbers.isEmpty && first.isUntouched)
        first.fields.numbers.append(1)
        var second = first
        second.fields.numbers.append(2)
        first.fields.numbers.append(3)
        #expect(first.fields.numbers == [1, 3] && second.fields.numbers == [1, 2])
    }
}
