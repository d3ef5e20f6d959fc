import CeleryProtocol
import ChardCrypto
import ChardRedis

/// How a task's state is stored in Redis: keys, expiry, and the guard that a SUCCESS is never overwritten, and no other end
/// by what the task was before: a RETRY that waited for Redis may come when the last try has failed.
///
/// Celery reads the key first and drops the write when a SUCCESS is there (`celery/backends/base.py`, `_store_result`);
/// that has a gap between reading and writing. Here it is one atomic command: a script, or, for the first state of a
/// task and a SUCCESS, `SET … NX`, which costs Redis half as much. Where `NX` finds something, the script decides.
///
/// No script can read what a Python worker has compressed: they all answer null then, and `StoredPayload` helps.
package final class RedisResultCommands: Sendable {
    static let taskPrefix = "celery-task-meta-"

    /// What stands before every key.
    package let prefix: String
    /// Finds the keys that did not start with `prefix` up to format 4.
    package let namespace: RedisNamespace
    /// The key is also the channel on which waiting clients listen.
    private let keyPrefix: [UInt8]
    /// Seconds; nil for ever.
    package let expiry: Int?
    package let isCluster: Bool
    /// Nil without encryption.
    package let keys: KeyRing?

    /// What stands before the key of a first state, and between it and the key that is published to.
    private let firstHead: [UInt8]
    private let firstEnd: [UInt8]

    /// - Parameters:
    ///   - expires: How long a state is kept; nil for ever.
    ///   - isCluster: Whether keys that are used together must be in one slot.
    package init(keyPrefix: String, expires: Duration?, isCluster: Bool = false, environmentPrefix: String = "", keys: KeyRing? = nil) {
        self.keys = keys
        namespace = RedisNamespace(keyPrefix: keyPrefix, environmentPrefix: environmentPrefix)
        self.isCluster = isCluster
        prefix = namespace.resultPrefix
        self.keyPrefix = Array((prefix + Self.taskPrefix).utf8)
        expiry = expires.map { max(1, Int($0.components.seconds)) }
        let end = ["NX"] + (expiry.map { ["EX", String($0)] } ?? [])
        firstHead = RESPWriter.begun(3 + end.count, "SET")
        firstEnd = end.flatMap(RESPWriter.encoded) + RESPWriter.begun(3, "PUBLISH")
    }

    /// What stands before every key: `global_keyprefix`, separated.
    package var globalPrefix: String { prefix }

    package func key(of id: String) -> String { String(decoding: keyPrefix, as: UTF8.self) + id }

    /// A state or a chord's part as it is stored. `StoredPayload.text` is the reverse.
    package func protect(_ document: [UInt8]) -> [UInt8] {
        keys.map { EncryptedResult.encrypt(document, with: $0) } ?? document
    }

    /// Writes the commands that store a document and tell those who wait.
    ///
    /// - Parameter runBegan: See ``ResultDocument/runBegan``.
    /// - Returns: How many replies they get.
    package func store(
        _ document: [UInt8],
        id: String,
        isFirst: Bool,
        runBegan: Int64? = nil,
        into commands: inout [UInt8]
    ) -> Int {
        let document = protect(document)
        guard isFirst else {
            commands += storeCommand(document[...], key: Array(key(of: id).utf8)[...], runBegan: runBegan).bytes
            return 1
        }
        RESPWriter.appendTwice(prefix: keyPrefix, id, document, after: (firstHead, firstEnd), into: &commands)
        return 2
    }

    /// The same states again, this time all by the script; nil if they already are.
    package func guarded(_ commands: [UInt8]) -> (commands: [UInt8], replies: Int)? {
        var result: [UInt8] = []
        var replies = 0
        var hasFirst = false
        for command in RESPReader.commands(in: commands) {
            if command[0].elementsEqual("PUBLISH".utf8) {
                result += storeCommand(command[2], key: command[1]).bytes
                replies += 1
            } else if command[0].elementsEqual("SET".utf8) {
                hasFirst = true
            } else {
                RESPWriter.begin(command.count, into: &result)
                for argument in command { RESPWriter.append(argument, into: &result) }
                replies += 1
            }
        }
        return hasFirst ? (result, replies) : nil
    }

    /// One atomic command that stores a state unless that is late, and publishes what then is stored.
    func storeCommand(
        _ document: ArraySlice<UInt8>,
        key: ArraySlice<UInt8>,
        runBegan: Int64? = nil
    ) -> RedisCommand {
        RedisCommand(
            evaluate: Self.storeScript,
            keys: [Array(key)],
            arguments: arguments(Array(document), runBegan: runBegan)
        )
    }

    /// Those of `storeScript`.
    func arguments(_ document: [UInt8], runBegan: Int64?) -> [any RedisArgument] {
        var arguments: [any RedisArgument] = [document, expiry ?? 0]
        if let runBegan { arguments.append(Self.time(runBegan)) }
        return arguments
    }

    /// As `date_done` has it, without the zone.
    package static func time(_ microseconds: Int64) -> [UInt8] {
        var text: [UInt8] = []
        var stamp = DateStamp()
        stamp.append(microsecondsSince1970: microseconds, to: &text)
        return text.dropLast("+00:00".utf8.count)
    }

    package static let storeScript = LuaLibrary.client.script(PackageResources.result_store_lua)

    /// Counts a start of a message that was delivered before; see ``ResultStore/countStart(_:of:)``. The first
    /// delivery is not counted, so the numbers begin at 2.
    static let startScript = LuaLibrary.client.script(PackageResources.start_count_lua)

    // `namespace` turns these names into keys.

    func startsName(of message: MessageIdentity) -> String { "\(format3StartsName(of: message)).\(message.digestText)" }

    func format3StartsName(of message: MessageIdentity) -> String {
        "chard-starts-\(name(of: message.taskID)).\(message.retries)"
    }

    package func retriedName(of message: MessageIdentity) -> String {
        "chard-retried-\(name(of: message.taskID)).\(message.retries)"
    }

    /// What a task is called in keys that are used together with that of its result.
    private func name(of id: String) -> String { isCluster ? RedisSlot.tagged(key(of: id)) : id }
}
