import Testing

@testable import ChardInference

@Suite struct InstanceChoiceTests {
    private func candidates(_ outstanding: Int...) -> [InstanceChoice.Candidate] {
        outstanding.enumerated().map { InstanceChoice.Candidate(number: $0, outstanding: $1) }
    }

    @Test func takesTheLeastBusy() {
        for turn in 0..<6 { #expect(InstanceChoice.among(candidates(3, 1, 2), turn: turn) == 1) }
    }

    @Test func takesEquallyBusyOnesInTurn() {
        #expect((0..<6).map { InstanceChoice.among(candidates(5, 5, 5), turn: $0) } == [0, 1, 2, 0, 1, 2])
    }

    @Test func aPreferredInstanceThatIsUnavailableIsLeftOut() {
        #expect(InstanceChoice.among(candidates(9), turn: 0, preferred: 1) == 0)
        #expect(InstanceChoice.among([], turn: 0, preferred: 1) == nil)
    }
}
