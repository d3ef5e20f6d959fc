import ChardBeat
import ChardHTTP
import ChardKubernetes
import Foundation
import Synchronization
import Testing

@testable import ChardAutoscaler

@Suite(.timeLimit(.minutes(5)))
struct KubernetesClientTests {
    private let api = StandInAPI()

    @Test func aRotatedTokenIsUsedAtOnce() async throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
        let client = try api.client(tokenFile: file.path)
        let missing = await #expect(throws: ServiceError.self) { try await client.lease(named: "a") }
        #expect(missing?.reason.contains("automountServiceAccountToken") == true)
        defer { try? FileManager.default.removeItem(at: file) }
        for token in ["first", "second"] {
            try "\(token)\n".write(to: file, atomically: true, encoding: .utf8)
            _ = try await client.lease(named: "a")
            let headers = api.state.withLock { $0.calls.last?.headers } ?? []
            #expect(headers.first { $0.name == "Authorization" }?.value == "Bearer \(token)")
        }
    }

    @Test(arguments: [
        (403, #"{"message": "leases is forbidden"}"#, "leases is forbidden (HTTP 403); add this"),
        (200, "<html>", "not a Kubernetes"),
    ])
    func errorsSayWhatToFix(status: Int, body: String, text: String) async throws {
        api.state.withLock { $0.failure = (status, body) }
        let error = await #expect(throws: ServiceError.self) { try await api.client().lease(named: "a") }
        #expect(error?.reason.contains(text) == true)
    }

    @Test func aDeploymentCountsOnlyItsOwnPodsAndIsScaledOnce() async throws {
        api.state.withLock { state in
            state.replicas = 1
            state.pods = [KubernetesPod(name: "a")]
        }
        let workloads = try await KubernetesPlatform(client: api.client()).workloads(named: ["worker", "absent"])
        let workload = try #require(workloads.first)
        #expect(workloads.count == 1 && workload.pods?.all == [KubernetesPod(name: "a")])
        #expect(workload.cpuLimit == 0.5 && workload.gracePeriod == 80 && workload.update == nil)
        let urls = api.state.withLock { $0.calls.compactMap(\.url.removingPercentEncoding) }
        #expect(urls.contains { $0.hasSuffix("/shop/pods?labelSelector=app=w,track notin (a,b)") })
        #expect(try await workload.scale(3, .seconds(5)))
        #expect(try await !workload.scale(9, .seconds(5)))
        #expect(api.state.withLock { $0.replicas } == 3)
    }

    @Test(arguments: [429, 503]) func retryAfterIsFollowedWithinTheTimeLimit(status: Int) async throws {
        let times = Mutex<[ContinuousClock.Instant]>([])
        var client = try api.client()
        client.timeout = .seconds(600)
        client.transport = { _ in
            let count = times.withLock {
                $0.append(.now)
                return $0.count
            }
            return count == 2 ? (404, [], nil) : (status, [], count == 1 ? .milliseconds(150) : .seconds(601))
        }
        #expect(try await client.lease(named: "a") == nil)
        #expect(times.withLock { $0[1] - $0[0] } >= .milliseconds(150))
        let error = await #expect(throws: ServiceError.self) { try await client.lease(named: "a") }
        #expect(error?.code == .refused(status))
        #expect(times.withLock { $0.count } == 3)
    }

    @Test func leaseTimesHaveSixDecimals() {
        #expect(KubernetesLease.time(microseconds: 1_700_000_000_000_050) == "2023-11-14T22:13:20.000050Z")
    }

    private func lock(ttl: Duration = .seconds(600)) throws -> KubernetesLeaderLock {
        KubernetesLeaderLock(client: try api.client(), name: "chard-beat", ttl: ttl)
    }

    private func take(_ lock: KubernetesLeaderLock) async throws -> LeaderLease? {
        if case .held(let lease) = try await lock.acquire() { lease } else { nil }
    }

    @Test func aReleasedLeaseGoesToTheNextWithALargerFence() async throws {
        let first = try lock()
        let second = try lock()
        let held = try #require(try await take(first))
        #expect(try await take(second) == nil)
        #expect(try await first.renew(held)?.fence == held.fence)
        #expect(try await second.holder() != nil)
        await first.release(held)
        #expect(try await second.holder() == nil)
        #expect(try #require(try await take(second)).fence > held.fence)
        #expect(try await first.renew(held) == nil)
        await first.release(held)
        #expect(try await take(first) == nil)
    }

    @Test func aSilentLeaderIsReplacedOnlyAfterItsLeaseWhateverItsClockSays() async throws {
        let first = try lock(ttl: .seconds(1))
        let second = try lock()
        let held = try #require(try await take(first))
        api.state.withLock { $0.leases["chard-beat"]?.spec?.renewTime = "2001-01-01T00:00:00.000000Z" }
        while try await take(second) == nil { try await Task.sleep(for: .milliseconds(50)) }
        #expect(ContinuousClock.now >= held.validUntil)
    }

    @Test func onlyOneOfManyCandidatesWins() async throws {
        let locks = try (0..<8).map { _ in try lock() }
        let winners = try await withThrowingTaskGroup(of: LeaderLease?.self) { group in
            for lock in locks { group.addTask { try await take(lock) } }
            return try await group.reduce(0) { $0 + ($1 == nil ? 0 : 1) }
        }
        #expect(winners == 1)
    }
}
