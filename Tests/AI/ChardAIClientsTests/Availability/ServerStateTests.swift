import Testing

@testable import ChardAIClients

@Suite struct ServerStateTests {
    /// Returns how many probes were started.
    private func pass(_ ticks: Int, _ state: inout ServerState, hasCalls: Bool = true) -> Int {
        (0..<ticks).count { _ in state.advance(hasCalls: hasCalls) }
    }

    @Test func anIdleServerIsNotProbed() {
        var state = ServerState()
        #expect(pass(100, &state, hasCalls: false) == 0)
        #expect(state.problem == nil)
    }

    @Test func aSilentServerIsDownAfterTwoSeconds() {
        var state = ServerState()
        #expect(pass(7, &state) == 1)
        #expect(state.problem == nil)
        _ = pass(1, &state)
        #expect(state.problem != nil && state.isSilent && state.isOnlySilent)
    }

    @Test func aLongCallOnAServerThatRespondsGoesOn() {
        var state = ServerState()
        for _ in 0..<1_000 {
            if state.advance(hasCalls: true) { state.probeEnded(failure: nil) }
            #expect(state.problem == nil)
        }
    }

    @Test func aSlowServerIsNotTakenForDeadAgain() {
        var state = ServerState()
        _ = pass(18, &state)
        state.probeEnded(failure: nil)
        for _ in 0..<10 {
            #expect(pass(18, &state) == 1)
            #expect(state.problem == nil)
            state.probeEnded(failure: nil)
        }
    }

    @Test func aFailedProbeCountsOnlyAfterAFailedCall() {
        var state = ServerState()
        _ = pass(2, &state)
        state.probeEnded(failure: "too many clients")
        #expect(state.problem == nil)
        _ = state.callFailed()
        state.probeEnded(failure: "wrong password")
        #expect(state.problem == "wrong password")
        #expect(!state.isSilent && !state.isOnlySilent)
    }

    @Test func aFailedCallOnAHealthyServerAffectsNoOther() {
        var state = ServerState()
        _ = state.callFailed()
        state.probeEnded(failure: nil)
        #expect(state.problem == nil)
    }

    @Test func aDeadServerIsProbedEachSecondUntilItIsBack() {
        var state = ServerState()
        _ = state.callFailed()
        for _ in 0..<600 {
            state.probeEnded(failure: "refused")
            #expect(pass(4, &state, hasCalls: false) == 1)
        }
        #expect(state.timeDown == .seconds(600))
        state.probeEnded(failure: nil)
        #expect(state.problem == nil)
    }
}
