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
    /// How long to wait before trying again to take a Lease that another process holds.
    private static let retryDelay = Duration.seconds(1)
    private static let renewalAttempts = 3
    /// The seconds by which the clocks of two nodes may differ when `holder()` judges a Lease.
    private static let clockTolerance = 2.0

    private let client: KubernetesClient
    private let name: String
    private let ttl: Duration
    /// The holder's name in the Lease: the host name, and a part that is unique to this lock.
    private let identity = "\(Hostname.full)_\(TaskID.make())"
    /// The last version of another holder's Lease, and when it was first seen.
    private let observed = Mutex<(version: String?, since: ContinuousClock.Instant)?>(nil)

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
        if let holder = lease.holder, holder != identity, !hasExpired(lease) {
            return .taken(retryAfter: Self.retryDelay)
        }

        let start = now
        let fence = claim(&lease)
        guard try await client.save(lease) else { return .taken(retryAfter: Self.retryDelay) }
        return .held(LeaderLease(token: identity, fence: fence, validUntil: start + ttl))
    }

    /// Makes this lock the holder of a Lease that is yet to be saved, and returns the new fencing token.
    private func claim(_ lease: inout KubernetesLease) -> Int {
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
        return fence
    }

    /// Whether another holder's Lease has been seen unchanged for its whole duration.
    private func hasExpired(_ lease: KubernetesLease) -> Bool {
        let version = lease.metadata.resourceVersion
        let now = self.now
        let duration = lease.spec?.leaseDurationSeconds.map { Duration.seconds($0) } ?? ttl
        return observed.withLock { observed in
            if let observed, observed.version == version { return now - observed.since >= duration }
            observed = (version, now)
            return false
        }
    }

    package func renew(_ held: LeaderLease) async throws -> LeaderLease? {
        let start = now
        // A conflict may only be a changed label, so the Lease is read again.
        for _ in 0..<Self.renewalAttempts {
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

    /// The host of the current holder. It is only displayed, so this check can rely on the clocks.
    package func holder() async throws -> String? {
        guard let lease = try await client.lease(named: name), let holder = lease.holder,
            let renewed = lease.spec?.renewTime.flatMap({ Timestamp(iso: $0) })
        else { return nil }

        let duration = Double(lease.spec?.leaseDurationSeconds ?? 0)
        guard WallClock.seconds - renewed.secondsSince1970 < duration + Self.clockTolerance else { return nil }
        return String(holder.prefix { $0 != "_" })
    }
}
