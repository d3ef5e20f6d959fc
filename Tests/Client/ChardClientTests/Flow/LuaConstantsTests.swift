import ChardRedis
import Testing

@testable import ChardClient

/// The stores in memory use the constants in Swift, and the scripts have their own copies.
@Suite struct LuaConstantsTests {
    @Test func scriptsHaveTheSameLimitsAsSwift() {
        expect(FlowScripts.takeSlot, "QUEUE_TURN", is: HoldLimits.queueTurn.milliseconds)
        expect(FlowScripts.takeSlot, "QUEUE_TURN_LIFETIME", is: HoldLimits.queueTurnLifetime.milliseconds)
        expect(FlowScripts.recordParkedMessage, "MAX_UNSHARED_LINES", is: HoldLimits.holdingQueuesOfLimits)
        expect(FlowScripts.closeLine, "OPEN_AFTER_ARRIVAL", is: HoldLimits.openAfterArrival.milliseconds)

        expect(DuplicateScripts.burst, "MAX_LATE_WAITS", is: BurstMember.lateWaits)
        expect(
            DuplicateScripts.dueOriginals,
            "RESULT_TIMEOUT_SECONDS",
            is: FollowedTask.resultTimeout.milliseconds / 1000
        )
        expect(DuplicateScripts.dueOriginals, "PAGE_SIZE", is: FollowedTask.page)
        expect(DuplicateScripts.dueOriginals, "MIN_INTERVAL", is: FollowedTask.intervals.lowerBound.milliseconds)
        expect(DuplicateScripts.dueOriginals, "MAX_INTERVAL", is: FollowedTask.intervals.upperBound.milliseconds)

        expect(ThrottleScripts.charge, "STEPS_PER_PERIOD", is: ThrottleRequest.steps)
        expect(ThrottleScripts.charge, "MAX_MARGIN", is: ThrottleRequest.longestMargin.milliseconds)
        expect(ThrottleScripts.charge, "RETRY_TIMEOUT", is: ThrottleRequest.retryTimeout.milliseconds)

        expect(LeaseScripts.take, "RECEIPT_SECONDS", is: Receipt.lifetime)
    }

    private func expect(_ script: RedisScript, _ name: String, is value: Int) {
        let hasValue = script.source.contains("local \(name) = \(value)\n")
        #expect(hasValue, "\(name) must be \(value)")
    }
}
