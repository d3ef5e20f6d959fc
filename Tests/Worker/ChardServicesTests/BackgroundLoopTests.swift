import ChardRedis
import ChardServices
import ChardTestSettings
import ChardTestWaiting
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardServices
@testable import ChardSettings

struct BackgroundLoopTests {
    @Test(arguments: [true, false]) func aFailingJobIsReportedOnceAndRepeated(stopsWork: Bool) async throws {
        let lines = Tally<String>()
        let rounds = Tally<Int>()
        let celery = Celery(configuration: WorkerConfiguration(), logger: .telling(lines))
        @Sendable func stops(_ error: any Error) -> Bool { stopsWork }
        let loop = BackgroundLoop("pruning", every: .milliseconds(1), for: celery, stopsWork: stops) {
            round in
            rounds.add(round)
            throw RedisError.authenticationRefused(endpoint: "redis", message: "wrong password")
        }
        let running = Task { await loop.run() }
        try await rounds.wait(for: 3, within: .seconds(120))
        running.cancel()
        await running.value
        #expect(lines.values.count == 1 && lines.values[0].hasPrefix("pruning: "))
        switch celery.troubles.verdict {
        case .failing: #expect(stopsWork)
        case .impaired: #expect(!stopsWork)
        case let other: Issue.record("health reports \(other)")
        }
    }
}
