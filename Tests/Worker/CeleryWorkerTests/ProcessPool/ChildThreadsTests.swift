import ChardTestWaiting
import Foundation
import Synchronization
import Testing

@testable import CeleryWorker

struct ChildThreadsTests {
    /// A body that burns its thread is cancelled by what is read meanwhile, and the next one runs on the thread that has read it.
    @Test func aBodyThatNeverSuspendsKeepsNobodyFromBeingHeard() async throws {
        let threads = ChildThreads()
        let said = Tally<String>()
        let frames = Mutex<[UInt8]>([1, 2, 3])
        let burning = Mutex<Task<Void, Never>?>(nil)
        threads.start(
            reading: {
                if let next = frames.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) { return [next] }
                while true { Thread.sleep(forTimeInterval: 3600) }
            },
            obey: { frame in
                switch frame {
                case [1]:
                    threads.run {
                        let task = Task.detached(executorPreference: threads) {
                            said.add("burns")
                            while !Task.isCancelled {}
                            said.add("cancelled")
                        }
                        burning.withLock { $0 = task }
                    }
                case [2]: burning.withLock { $0 }?.cancel()
                default:
                    let reader = pthread_self()
                    threads.run {
                        _ = Task.detached(executorPreference: threads) {
                            said.add(pthread_self() == reader ? "here" : "elsewhere")
                        }
                    }
                }
            },
            end: { fatalError("nothing has ended it") }
        )
        #expect(Set(try await said.wait(for: 3)) == ["burns", "cancelled", "here"])
    }
}
