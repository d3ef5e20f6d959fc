import ChardIO

/// The addresses and the TLS context that a connection needs first. Both can be slow: one needs a DNS lookup, and the
/// other may read a hundred CA files.
struct RedisRoute: Sendable {
    let addresses: [RedisAddress]
    /// Nil without TLS. Created for each attempt, so that renewed certificates take effect.
    let tls: TLSContext?

    /// Blocks, so call it only on a `Lookup`'s thread.
    init(from source: RedisLocation.Source, _ settings: TLSSettings?) throws(LookupFailure) {
        tls = try Self.context(settings)
        switch source {
        case .known(let address): addresses = [address]
        case .lookup(let find): addresses = try find()
        }
    }

    static func context(_ settings: TLSSettings?) throws(LookupFailure) -> TLSContext? {
        guard let settings else { return nil }
        do throws(TLSError) {
            return try TLSContext(settings)
        } catch {
            throw LookupFailure(reason: error.description)
        }
    }
}
