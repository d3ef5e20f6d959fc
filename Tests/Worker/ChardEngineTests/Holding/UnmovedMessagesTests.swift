import Logging
import Testing

@testable import ChardEngine
@testable import ChardSettings

struct UnmovedMessagesTests {
    private let alarm: BrokerAlarm
    private let unmoved: UnmovedMessages
    private let lane: Lane

    init() {
        let queue = QueueSettings(name: "q")
        let catalogue = QueueCatalogue(queues: [queue], tasks: [], defaultQueue: queue)
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        alarm = BrokerAlarm()
        unmoved = UnmovedMessages(alarm: alarm, logger: logger, memoryLimit: 1 << 20)
        lane = Lane(index: 0, queue: queue, registry: TaskRegistry(), catalogue: catalogue)
    }

    @Test func limitedMessagesCountOnlyDuringAnAlarmAndIfTheyCouldBeParked() {
        unmoved.changeLimited(by: 5, in: lane)
        #expect(unmoved.count(in: lane).count == 0)
        alarm.setActive(true)
        #expect(unmoved.count(in: lane).count == 5)
        _ = lane.setRestricted(true)
        #expect(unmoved.count(in: lane).count == 0)
    }

    @Test func aBatchUsesMemoryUntilItIsFreed() {
        alarm.setActive(true)
        let batch = DeliveryBatch(bytes: Array(repeating: 0, count: 1 << 20), deliveries: [])
        withExtendedLifetime(unmoved.counting(batch)) { #expect(!unmoved.hasMemory) }
        #expect(unmoved.hasMemory)
    }

    @Test func aSharedLimitStopsGrowingWithoutMemory() {
        alarm.setActive(true)
        unmoved.changeWaiting(by: 100, in: lane)
        #expect(unmoved.sharedPlaces(in: lane) == 100)
        unmoved.changeWaiting(by: 200, in: lane)
        #expect(!unmoved.hasMemory && unmoved.sharedPlaces(in: lane) == 100)
        alarm.setActive(false)
        #expect(unmoved.sharedPlaces(in: lane) == 300)
    }

    @Test func countdownsThatAreHeldAnywayUseNoneOfTheMemory() {
        unmoved.changeWaiting(by: 100_000, in: lane)
        alarm.setActive(true)
        unmoved.alarmBegan(exemptsWaiting: true)
        #expect(unmoved.hasMemory)
    }
}
