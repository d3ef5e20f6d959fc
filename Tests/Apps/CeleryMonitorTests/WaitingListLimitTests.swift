import CeleryProtocol
import OrderedCollections
import Testing

@testable import CeleryMonitor

struct WaitingListLimitTests {
    @Test(arguments: [(400, 80, false), (400, 591, true), (128, 591, false), (600, 80, true)])
    func onlyASmallCeleryWorkerListsHundredsOfTasks(prefetch: Int, megabytes: Int, isTooMany: Bool) {
        let stats: CeleryMap = [
            "prefetch_count": .int(prefetch), "pool": ["max-concurrency": 100],
            "rusage": ["maxrss": .int(megabytes * 1024)],
        ]
        #expect(WaitingListLimit.isExceeded(stats: stats) == isTooMany)
    }
}
