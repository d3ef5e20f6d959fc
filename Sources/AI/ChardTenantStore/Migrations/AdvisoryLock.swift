/// The first keys of the advisory locks this package takes in a database, so that they don't meet somebody else's.
enum AdvisoryLock {
    /// Shared, second key the tenant: held by a transaction that writes the tenant's rows. "CHRD" in ASCII.
    static let writers = 1_128_813_124
    /// Held while partitions are made.
    static let partitions = 1_128_813_125
    /// Held while migrations run.
    static let migrations = 1_128_813_126
    /// Second key the first tenant of a range that is being moved: shared by its writers, exclusive for the switch.
    static let changes = 1_128_813_127
    /// Second key the tenant: held by an insert on a shard with replicas. See `InsertOrder`.
    static let insertTurns = 1_128_813_128
    /// A single key, combined with an ID by XOR: held by the insert whose record has that ID.
    static let inserts = 0x4348 << 48
}
