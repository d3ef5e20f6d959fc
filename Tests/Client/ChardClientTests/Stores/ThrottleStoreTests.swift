import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardSettings

/// Redis and memory keep the same budgets.
struct ThrottleStoreTests {
    private struct Budget {
        let store: any HoldStore
        let scope: KeyedLine.Scope
        var rates: [Throttle.Rate] = ["10/h", "12/d"]

        /// Nil if it is refused.
        @discardableResult
        func charge(
            _ cost: Int?,
            refund: ThrottleCharge? = nil,
            reservesRoom: Bool = false
        ) async throws -> ThrottleCharge? {
            var request = ThrottleRequest(scope, rates, cost: cost, refund: refund)
            request.reservesRoom = reservesRoom
            return if case .charged(let charge) = try await store.charge(request) { charge } else { nil }
        }

        /// In whole minutes, rounded up.
        func wait(for cost: Int) async throws -> Int {
            guard case .wait(let time) = try await store.charge(ThrottleRequest(scope, rates, cost: cost)) else {
                return 0
            }
            return Int(((time - .seconds(1)) / .seconds(60)).rounded(.up))
        }
    }

    @Test(arguments: StoreUnderTest.available) func aCostIsChargedToAllRatesOrToNone(kind: StoreUnderTest) async throws
    {
        try await kind.use { (store, _, name) async throws in
            let budget = Budget(store: store, scope: .init(name: name, key: "account=1"))
            let first = try await budget.charge(9)
            #expect(try await store.throttling(of: budget.scope) == nil)
            #expect(try await [budget.wait(for: 2), budget.wait(for: 4)] == [60, 1440])
            #expect(try await store.throttling(of: budget.scope) == .zero)
            #expect(try await budget.charge(1) != nil)
            #expect(try await budget.charge(0) != nil)
            // The name of the argument does not matter, but its value does.
            #expect(try await Budget(store: store, scope: .init(name: name, key: "id=1")).charge(1) == nil)
            #expect(try await Budget(store: store, scope: .init(name: name, key: "id=2")).charge(1) != nil)
            let smaller = try await budget.charge(2, refund: first)
            try await budget.charge(nil, refund: smaller)
            #expect(try await budget.charge(9) != nil)
            #expect(try await budget.charge(1) == nil)
        }
    }

    @Test(arguments: StoreUnderTest.available) func cheapTasksLeaveRoomForTheFirstInLine(
        kind: StoreUnderTest
    ) async throws {
        try await kind.use { (store, _, name) async throws in
            let budget = Budget(store: store, scope: .init(name: name, key: ""))
            let first = try await budget.charge(5)
            #expect(try await budget.charge(8, reservesRoom: true) == nil)
            #expect(try await budget.charge(1) == nil)
            try await budget.charge(nil, refund: first)
            #expect(try await budget.charge(8) != nil)
            #expect(try await budget.charge(1) != nil)
        }
    }

    @Test(arguments: StoreUnderTest.available) func aPauseIsNeverShortened(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, name) async throws in
            let budget = Budget(store: store, scope: .init(name: name, key: ""), rates: [])
            #expect(try await budget.charge(1) != nil)
            for minutes in [30, 5] { try await store.pauseThrottle(budget.scope, for: .seconds(minutes * 60)) }
            #expect(try await store.throttling(of: budget.scope) ?? .zero > .seconds(29 * 60))
            #expect(try await budget.wait(for: 0) == 30)
            try await store.pauseThrottle(budget.scope, for: nil)
            #expect(try await budget.charge(1) != nil)
        }
    }

    @Test(arguments: StoreUnderTest.available) func aTaskHasAListOfItsPauses(kind: StoreUnderTest) async throws {
        try await kind.use { (store, _, name) async throws in
            let scopes = [KeyedLine.Scope(name: name, key: "a=1,b=2"), KeyedLine.delay(ofTask: "x\ty")]
            for scope in scopes {
                for seconds in [600, 0] { try await store.notePause(of: scope, by: name, for: .seconds(seconds)) }
            }
            try await store.notePause(of: .init(name: name, key: "a=over"), by: name, for: .zero)
            #expect(Set(try await store.pausedScopes(by: name)) == Set(scopes))
            #expect(try await store.pausedScopes(by: name + "-other") == [])
        }
    }

    @Test func aKeyedLineSurvivesItsText() {
        var line = KeyedLine()
        line.fair = "x=+"
        #expect(FlowLine(FlowLine.keyed(line).text) == .keyed(line))
        line.task = "t"
        line.limit = .init(name: "", key: "")
        line.throttle = .init(name: "n", key: "a=1,b=")
        line.isDue = true
        #expect(FlowLine(FlowLine.keyed(line).text) == .keyed(line))
        #expect(line.throttle?.shared.key == "1,")
    }
}
