import ChardIO

/// What commands go out by: a connection to one server, or those to the nodes of a cluster.
///
/// Lives on a reactor's thread and is used there only. Commands go in by `append` and out by `flush`; when all replies
/// of a batch are there, `handler` gets them. One server answers in the order of the batches, a cluster in any.
package protocol RedisLink: ReactorSource {
    /// Gets what became of each batch. May append and flush.
    var handler: (RedisBatchReply) -> Void { get set }
    /// Told once per change of state. May append.
    var onStateChange: (RedisConnectionState) -> Void { get set }
    var state: RedisConnectionState { get }
    /// Whether commands go out at once.
    var isReady: Bool { get }
    /// Where the server is, for people.
    var endpoint: String { get }

    /// Queues a batch of complete commands; `flush` writes it.
    ///
    /// - Parameters:
    ///   - bytes: Whole commands in RESP. A MULTI and its EXEC belong into one batch.
    ///   - replies: How many replies they get: one per command, at least 1.
    ///   - token: Comes back with the outcome. Need not be unique.
    ///   - wantValues: Whether the replies themselves are wanted; else only errors are kept.
    ///   - waiter: Who waits for the outcome. What nobody waits for any more is not sent, if that was not done before.
    func append(_ bytes: [UInt8], replies: Int, token: UInt64, wantValues: Bool, waiter: RedisWaiter?)
    func flush()
}

extension RedisLink {
    package func append(_ bytes: [UInt8], replies: Int, token: UInt64, wantValues: Bool = false) {
        append(bytes, replies: replies, token: token, wantValues: wantValues, waiter: nil)
    }
}

extension RedisURL {
    /// The way to the server or servers that the URL names. It connects when the reactor gives it its turns.
    package func link(options: RedisConnectionOptions, waker: Waker) -> any RedisLink {
        isCluster
            ? RedisClusterLink(url: self, options: options, waker: waker)
            : RedisConnection(url: self, options: options, waker: waker)
    }
}
