import ChardHTTP

/// The right to make one call to an instance; `end` gives it back, once.
struct InstanceLease: Sendable {
    let member: PoolMember
    let pool: InstancePool
    var turn: CallTurn?

    func end() {
        pool.release(member)
        turn?.end()
    }
}
