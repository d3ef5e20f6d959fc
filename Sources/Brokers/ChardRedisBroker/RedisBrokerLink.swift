import ChardIO
import ChardRedis

/// One call of a script, which can be sent on any connection.
struct ScriptCall {
    let script: RedisScript
    /// In RESP.
    private(set) var arguments: [UInt8] = []
    private(set) var count = 0

    init(_ script: RedisScript, _ arguments: any RedisArgument...) {
        self.script = script
        for argument in arguments { add(argument) }
    }

    mutating func add(_ argument: some RedisArgument) {
        argument.writeRESP(into: &arguments)
        count += 1
    }

    mutating func add(receipt serial: Int, of lease: RedisLease) {
        RESPWriter.append(prefix: lease.receiptPrefix, String(serial), into: &arguments)
        count += 1
    }
}

/// A connection to the broker's primary server. After an error that `endsConnection`, it must not be used again.
final class RedisBrokerLink {
    let broker: RedisBroker
    let url: BrokerURL
    let stream: RedisStream
    private var output: [UInt8] = []
    /// The digests of the scripts that this connection has sent.
    private var sentScripts: Set<String> = []

    init(
        _ broker: RedisBroker,
        url: BrokerURL,
        name: String,
        attempt: Int = 0,
        beside other: RedisStream? = nil
    ) throws(BrokerError) {
        guard let server = url.redis else {
            throw BrokerError(kind: .invalid, attempt: "connecting to \(url)", reason: "it is not a Redis URL")
        }
        var options = RedisConnectionOptions(clientName: name)
        options.connectTimeout = broker.configuration.broker.connectTimeout
        options.responseTimeout = broker.keys.settings.timeout
        self.broker = broker
        self.url = url
        do {
            stream = try RedisStream(url: server, options: options, attempt: attempt, beside: other)
        } catch {
            if case .authenticationRefused = error { RefusedLogins.note() }
            throw BrokerError(error, attempt: "connecting to \(url)")
        }
    }

    /// Throws unless the server accepts writes to all of the broker's keys. It changes nothing.
    func checkServer() throws(BrokerError) {
        let own = broker.keys.own
        do throws(BrokerError) {
            _ = try call(RedisCommand("SMOVE", own + "probe:1", own + "probe:2", ""), "connecting to \(url)")
        } catch  where error.kind == .denied || error.kind == .blocked {
            // A monitor's user may only read, and a server that cannot save can still be inspected.
        }
    }

    // MARK: Pipelining

    func append(_ command: RedisCommand) { output += command.bytes }

    func append(_ call: ScriptCall) {
        let isKnown = !sentScripts.insert(call.script.sha1).inserted
        RESPWriter.begin(4 + call.count, into: &output)
        RESPWriter.append(isKnown ? "EVALSHA" : "EVAL", into: &output)
        RESPWriter.append(isKnown ? call.script.sha1 : call.script.source, into: &output)
        // Proxies and clusters choose a node by the first key.
        RESPWriter.append(1, into: &output)
        RESPWriter.append(broker.keys.leases, into: &output)
        output += call.arguments
    }

    func flush() throws(BrokerError) {
        guard !output.isEmpty else { return }
        defer { output.removeAll(keepingCapacity: output.capacity <= 1 << 20) }
        try io { (stream) throws(RedisError) in try stream.write(output) }
    }

    /// Waits for the next reply, which may be an error.
    func nextReply() throws(BrokerError) -> RedisValue {
        try flush()
        return try io { (stream) throws(RedisError) in try stream.nextReply() }
    }

    func io<Value>(_ body: (RedisStream) throws(RedisError) -> Value) throws(BrokerError) -> Value {
        do { return try body(stream) } catch { throw BrokerError(error, attempt: "talking to \(url)") }
    }

    // MARK: Calls that wait

    func call(_ command: RedisCommand, _ attempt: @autoclosure () -> String) throws(BrokerError) -> RedisValue {
        append(command)
        return try checked(nextReply(), attempt())
    }

    func call(_ call: ScriptCall, _ attempt: @autoclosure () -> String) throws(BrokerError) -> RedisValue {
        append(call)
        let reply = try nextReply()
        guard reply.isMissingScript else { return try checked(reply, attempt()) }
        sentScripts = []
        append(call)
        return try checked(nextReply(), attempt())
    }

    func checked(_ reply: RedisValue, _ attempt: @autoclosure () -> String) throws(BrokerError) -> RedisValue {
        guard case .error(let line) = reply else { return reply }
        throw BrokerError(redisReply: line, attempt: attempt())
    }
}

extension RedisValue {
    /// In a master's reply to `ROLE`.
    var replicaCount: Int? { array?.last?.array?.count }

    fileprivate var isMissingScript: Bool {
        if case .error(let line) = self { line.hasPrefix(RedisServerError.noScript) } else { false }
    }
}
