import ChardIO

/// How a connection behaves. The defaults suit a server in the same data centre.
package struct RedisConnectionOptions: Sendable {
    /// The name that `CLIENT LIST` shows; `nil` for none. Spaces and line breaks become `_`, because Redis refuses
    /// them.
    package var clientName: String?
    /// How long name resolution, connecting and login may take each. Default 5 s.
    package var connectTimeout: Duration = .seconds(5)
    /// How long the server may be silent while it owes an answer before the connection counts as lost. Default 10 s.
    package var responseTimeout: Duration = .seconds(10)
    /// How long a connection may be idle before a PING asks whether it still lives. Default 15 s.
    package var idlePing: Duration = .seconds(15)
    /// Pauses between attempts to connect: doubled each time, with jitter.
    package var backoff = Backoff()
    /// Scripts that the server knows before anything else is sent.
    package var scripts: [RedisScript] = []

    /// Whether an answer counts only when a replica has the writes before it, too, so that they outlive the master.
    /// Without a replica that is there, and answers within `replicaPatience`, it counts at once.
    package var awaitsReplica = false
    static let replicaPatience = Duration.milliseconds(250)

    package init(clientName: String? = nil, scripts: [RedisScript] = []) {
        self.clientName = clientName
        self.scripts = scripts
    }
}

/// How a client behaves.
package struct RedisClientOptions: Sendable {
    package var connection: RedisConnectionOptions
    /// How long a call may take in all, the wait for a connection included. Default 10 s.
    package var timeout: Duration = .seconds(10)
    /// How many calls may wait at once; more throw `tooManyCalls`. Default 100,000.
    package var maxWaitingCalls = 100_000
    /// For a client that many processes never use. Some hosts allow only a few connections.
    package var connectsOnFirstCall = false
    /// Told once per change of the connection's state, on the reactor's thread: must not block.
    package var onStateChange: (@Sendable (RedisConnectionState) -> Void)?
    /// Called when the user may not run a command on a key, even if the caller ignores the error. Must not block.
    package var onDenial: RedisDenialHandler?
    /// What happens to a write that a full server rejects, unless its call says otherwise.
    package var whenFull: FullServer.Policy
    /// Where a full server remembers how large its reserve is. Without it, the reserve begins at `maxmemory`.
    package var baselineKey: String?

    package init(
        connection: RedisConnectionOptions = .init(),
        timeout: Duration = .seconds(10),
        onDenial: RedisDenialHandler? = nil,
        whenFull: FullServer.Policy = .reject
    ) {
        self.connection = connection
        self.timeout = timeout
        self.onDenial = onDenial
        self.whenFull = whenFull
    }
}
