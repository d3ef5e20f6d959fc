import ChardIO

/// What a connection has to find out before it can connect. Both may take a while: a name server to answer, and the
/// files of a hundred certificate authorities to be read.
struct RedisRoute: Sendable {
    let addresses: [RedisAddress]
    /// Nil without TLS. Made anew for each attempt, so that certificates may be renewed while we run.
    let tls: TLSContext?

    /// Blocks, so for a `Lookup`'s thread only.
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
