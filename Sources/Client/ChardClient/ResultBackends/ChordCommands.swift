import CeleryProtocol
import ChardRedis

/// How a chord is counted in Redis: the keys and steps of Celery 5.7 (`celery/backends/redis.py`), so that its parts
/// may end on Python workers and on Chard's in any mixture.
///
/// Of a group `g`: `.s` holds how many parts there are, `.t` how many were added later, `.j` their results by index,
/// `.d` which have been counted, and `.c` who publishes the body, or that it is done. A part counts once however often
/// it is delivered. Whoever completes the count takes a lease on the body; if it dies with it, the part's message is
/// delivered again, and its new worker takes the lease when it has run out.
///
/// In a Redis Cluster the keys of a group must be in one slot. A prefix with a hash tag sees to that, and leaves Celery
/// its names; without one the group's id stands in braces, and Python's Celery, which knows no clusters, does not find
/// them.
package struct ChordCommands: Sendable {
    /// Seconds until another worker may publish the body when whoever has claimed it says nothing.
    static let lease = 5
    /// How often who publishes it says that he is still there.
    package static let renewal = Duration.milliseconds(1500)
    /// How long it is remembered that a chord is done, for late copies of its parts.
    static let memory = 300

    private let prefix: String
    private let tagsGroups: Bool
    /// Seconds; 0 for ever.
    private let expires: Int
    /// Whether the results are kept by index, and not as they come (`result_chord_ordered`).
    let isOrdered: Bool

    init(keyPrefix: String, expires: Int?, isOrdered: Bool, isCluster: Bool) {
        tagsGroups = isCluster && !RedisSlot.hasTag(keyPrefix)
        prefix = keyPrefix + "celery-taskset-meta-"
        self.expires = expires ?? 0
        self.isOrdered = isOrdered
    }

    func key(_ group: String, _ suffix: String = "") -> String {
        prefix + (tagsGroups ? RedisSlot.tagged(group) : group) + suffix
    }

    /// Counts a part; answers the number counted, the number added, the size and whether the body is ours to publish.
    ///
    /// - Parameter isFirst: Whether the part's message was never delivered or sent before. Of a chord that is done it
    ///   then belongs to the next run: a frozen signature that is applied again has the same ids, and its first parts
    ///   may be here before its size, which is set with the last one (`celery/canvas.py` `_apply_tasks`).
    /// - Parameter size: What the body says of it, as senders before Celery 5.1 have it; they set no key.
    func countPart(
        of group: String,
        task: String,
        index: Int?,
        part: [UInt8],
        token: String,
        isFirst: Bool,
        size: Int? = nil
    ) -> RedisCall {
        RedisCall(
            script: Self.partScript,
            keys: [".j", ".t", ".s", ".d", ".c"].map { key(group, $0) },
            arguments: [
                task, part, index.map(String.init) ?? "+inf", String(expires), String(Self.lease), token,
                isOrdered ? "1" : "0", isFirst ? "1" : "0", size.map(String.init) ?? "",
            ]
        )
    }

    /// All results that have been counted, in order.
    func parts(of group: String) -> RedisCommand {
        RedisCommand(isOrdered ? "ZRANGE" : "LRANGE", key: key(group, ".j"), "0", "-1")
    }

    /// Renews the lease; takes one that has lapsed and that nobody else took. Answers 1 when it is ours.
    func extendLease(of group: String, token: String) -> RedisCall {
        RedisCall(
            script: Self.extendScript,
            keys: [key(group, ".c"), key(group, ".s")],
            arguments: [token, String(Self.lease)]
        )
    }

    func finish(_ group: String, token: String) -> RedisCall {
        RedisCall(
            script: Self.finishScript,
            keys: [".c", ".j", ".t", ".s", ".d"].map { key(group, $0) },
            arguments: [token, String(Self.memory)]
        )
    }

    /// A script with what it is called with.
    struct RedisCall: Sendable {
        var script: RedisScript
        var keys: [String]
        var arguments: [any RedisArgument & Sendable]
    }

    static let scripts = [partScript, extendScript, finishScript]

    private static let partScript = LuaLibrary.client.script(PackageResources.chord_count_part_lua)
    private static let extendScript = LuaLibrary.client.script(PackageResources.chord_extend_claim_lua)
    private static let finishScript = LuaLibrary.client.script(PackageResources.chord_finish_lua)
}
