import CeleryProtocol
import ChardIO
import ChardKubernetes
import Foundation
import Synchronization

/// The lock as a Kubernetes Lease.
///
/// A Lease counts as expired when this process has seen it unchanged for its duration, so the nodes' clocks need not
/// agree. The fencing token is in an annotation. Like Consul's, it starts at the clock's milliseconds, so that it keeps
/// growing if the Lease is deleted.
package final class KubernetesLeaderLock: LeaderLock {
    private static let fenceAnnotation = "chard/fencing-token"

    private let client: KubernetesClient
    private let name: String
    private let ttl: Duration
    private let identity = "\(Hostname.full)_\(TaskID.make())"
    /// The last version of another holder's Lease, and when it was first seen.
    private let seen = Mutex<(version: String?, since: ContinuousClock.Instant)?>(nil)

    package init(client: KubernetesClient, name: String, ttl: Duration) {
        var client = client
        client.timeout = min(client.timeout, ttl / 2)
        self.client = client
        self.name = name
        self.ttl = ttl
    }

    /// The default name for a key prefix: `chard:beat:` becomes `chard-beat`.
    package static func name(for prefix: String) -> String {
        let words = prefix.lowercased().split { !$0.isASCII || !($0.isLetter || $0.isNumber) }
        return words.isEmpty ? "chard" : words.joined(separator: "-")
    }

    package var now: ContinuousClock.Instant { .now }

    package func acquire() async throws -> LeaderLockAttempt {
        var lease = try await client.lease(named: name) ?? KubernetesLease(name: name)
        if let holder = lease.holder, holder != identity, !hasExpired(lease) { return .taken(retryAfter: .seconds(1)) }
        let start = self.now
        let now = WallClock.microseconds
        var annotations = lease.metadata.annotations ?? [:]
        let last = annotations[Self.fenceAnnotation].flatMap { Int($0) } ?? 0
        let fence = max(last &+ 1, Int(now / 1000))
        annotations[Self.fenceAnnotation] = "\(fence)"
        lease.metadata.annotations = annotations
        var spec = KubernetesLease.Spec()
        spec.holderIdentity = identity
        spec.leaseDurationSeconds = Int(ttl.secondsValue.rounded(.up))
        spec.acquireTime = KubernetesLease.time(microseconds: now)
        spec.renewTime = spec.acquireTime
        spec.leaseTransitions = lease.spec?.leaseTransitions.map { $0 + 1 } ?? 0
        lease.spec = spec
        guard try await client.save(lease) else { return .taken(retryAfter: .seconds(1)) }
        return .held(LeaderLease(token: identity, fence: fence, validUntil: start + ttl))
    }

    private func hasExpired(_ lease: KubernetesLease) -> Bool {
        let version = lease.metadata.resourceVersion
        let now = self.now
        let duration = lease.spec?.leaseDurationSeconds.map { Duration.seconds($0) } ?? ttl
        return seen.withLock { seen in
            if let seen, seen.version == version { return now - seen.since >= duration }
            seen = (version, now)
            return false
        }
    }

    package func renew(_ held: LeaderLease) async throws -> LeaderLease? {
        let start = now
        // A conflict may only be a changed label, so read it again.
        for _ in 0..<3 {
            guard var lease = try await client.lease(named: name), lease.holder == identity else { return nil }
            lease.spec?.renewTime = KubernetesLease.time(microseconds: WallClock.microseconds)
            guard try await client.save(lease) else { continue }
            return LeaderLease(token: held.token, fence: held.fence, validUntil: start + ttl)
        }
        return nil
    }

    package func release(_ held: LeaderLease) async {
        var client = client
        client.timeout = .seconds(1)
        guard var lease = try? await client.lease(named: name), lease.holder == identity else { return }
        lease.spec?.holderIdentity = nil
        _ = try? await client.save(lease)
    }

    /// This answer is only displayed, so it can rely on the clocks.
    package func holder() async throws -> String? {
        guard let lease = try await client.lease(named: name), let holder = lease.holder,
            let renewed = lease.spec?.renewTime.flatMap({ Timestamp(iso: $0) }),
            WallClock.seconds - renewed.secondsSince1970 < Double(lease.spec?.leaseDurationSeconds ?? 0) + 2
        else { return nil }
        return String(holder.prefix { $0 != "_" })
    }
}
