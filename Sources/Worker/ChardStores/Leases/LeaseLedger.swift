import CeleryProtocol

/// The leases of long tasks, which hold a message in place of the broker. ``LeaseScripts`` describes their states.
///
/// There is one lease for each task ID and retry count. Different messages that share these take it in turn.
package protocol LeaseLedger: Sendable {
    /// How long a lease lasts without a renewal.
    var duration: Duration { get }

    func key(_ id: String, _ retries: Int) -> String
    func take(_ request: Lease.Request) async throws -> Lease.Acquisition
    /// The broker has the acknowledgement of the message that the lease has taken over.
    func confirm(_ lease: Lease, of message: MessageIdentity) async throws
    func renew(_ lease: Lease) async throws -> Lease.Renewal
    /// Recreates a lease that the store has lost. Returns false if another worker was first, or the task has succeeded.
    func restore(_ request: Lease.Request, starts: Int, isIDReused: Bool) async throws -> Bool
    /// Stores a state under the task's ID. Returns false if the lease is no longer the caller's.
    func store(_ document: ResultDocument, _ lease: Lease) async throws -> Bool
    func end(_ lease: Lease, success: Bool) async throws

    /// Takes the lease from its holder, at the holder's request, to publish its message again.
    ///
    /// - Parameter counts: Whether its start counts against `max_deliveries`.
    func claim(_ lease: Lease, counts: Bool) async throws -> Lease.Claim
    /// The same for a lease that has expired. Only one of several callers gets it.
    func claimLapsed(_ lease: Lease) async throws -> Lease.Claim
    /// The broker has confirmed the copy with this fence.
    func markQueued(_ lease: Lease, fence: Int) async throws

    /// The leases of a queue that may have expired.
    func due(_ queue: String) async throws -> [Lease]
    /// - Parameter expiry: Milliseconds since 1970, on the store's clock.
    func postpone(_ lease: Lease, until expiry: Int) async throws
    func unlist(_ lease: Lease) async throws
}
