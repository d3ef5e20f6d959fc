import Synchronization

/// Repeats the writes that a server at `maxmemory` has rejected, so that workers can drain it.
///
/// Redis rejects a script or a transaction only before its first write, so a repeat is always safe. The repeat runs
/// inside `ignore_maxmemory.lua`. Thus no script needs code of its own, and a server with room sees no difference.
/// `_patches/full_server.py` does the same for the writes of Celery's own backend.
package final class FullServer: Sendable {
    package enum Policy: Sendable {
        /// For data that can grow without bound, and that no task needs in order to finish.
        case reject
        /// For an app's data without which a task cannot finish, such as its result. It passes until memory has grown
        /// by a tenth since the server became full.
        case useReserve
        /// For Chard's own state, which is small and expires or is deleted. It passes unless it would be evicted.
        case force
    }

    /// A command as `RESPReader` returns it.
    package typealias Words = [ArraySlice<UInt8>]

    /// How many pairs of arguments a repeated command can safely have, because Lua limits the length of a call.
    package static let maxPairs = 1000

    private static let template = LuaLibrary.standard.script(PackageResources.ignore_maxmemory_lua).source
    private static let placeholder = "SCRIPT_FUNCTIONS"
    private static let firstLine = template.utf8.prefix { $0 != UInt8(ascii: "\n") }

    private let baselineKey: String
    /// The scripts that the connection loads, which commands may name by their digests alone.
    private let loadedScripts: [RedisScript]
    private let hasRejected = Atomic(false)

    init(url: RedisURL, options: RedisClientOptions) {
        baselineKey = url.isCluster ? "" : options.baselineKey ?? ""
        loadedScripts = options.connection.scripts
    }

    /// Returns whether the error says that the server is full, and if so records that for ``takeRejection()``.
    package func noteRejection(_ error: RedisServerError?) -> Bool {
        guard let error, error.description.contains("OOM command not allowed") else { return false }
        hasRejected.store(true, ordering: .relaxed)
        return true
    }

    /// Whether the server has rejected a write since the last call, even if its repeat has passed.
    package func takeRejection() -> Bool { hasRejected.exchange(false, ordering: .relaxed) }

    /// A batch in RESP with each command in the form that a full server accepts. It gets the same replies.
    package func forceEach(_ batch: [UInt8], _ policy: Policy) -> [UInt8] {
        let forced = RESPReader.commands(in: batch).map { force([$0], policy) }
        return forced.contains(nil) ? batch : forced.flatMap { $0?.bytes ?? [] }
    }

    /// One command that runs these atomically on a full server. Its reply is theirs, in a list if there are several.
    ///
    /// - Parameter script: The script that they name, if it may not be among those that the connection loads.
    /// - Returns: Nil if the policy forbids it, if a script is unknown, or if a command is such a repeat already.
    func force(_ commands: [Words], _ policy: Policy, script: RedisScript? = nil) -> RedisCommand? {
        guard policy != .reject else { return nil }
        var functions: [String] = []
        var keys: Words = []
        var arguments: [any RedisArgument] = [policy == .useReserve ? 1 : 0, baselineKey]

        for var words in commands {
            let name = String(decoding: words[0], as: UTF8.self)
            if name == "EVAL" || name == "EVALSHA" {
                let text = String(decoding: words[1], as: UTF8.self)
                let source = name == "EVAL" ? text : (script ?? loadedScripts.first { $0.sha1 == text })?.source
                guard let source, !source.utf8.starts(with: Self.firstLine) else { return nil }
                functions.append("function(KEYS, ARGV)\n\(source)\nend")
                words[0] = ArraySlice("EVAL".utf8)
                words[1] = ArraySlice("\(functions.count)".utf8)
                keys += words.dropFirst(3).prefix(Int(String(decoding: words[2], as: UTF8.self)) ?? 0)
            } else if name != "PUBLISH", !RedisCommand.keyless.contains(name) {
                keys += words.dropFirst().prefix(1)
            }
            arguments.append(words.count)
            for word in words { arguments.append(word) }
        }

        let source = Self.template.replacing(Self.placeholder, with: functions.joined(separator: ", "))
        return RedisCommand(evaluateSource: RedisScript(source), keys: keys, arguments: arguments)
    }

    /// Whether a repeat has failed because the server is older than Redis 7, and does not know the flags of scripts.
    static func isUnsupported(_ reply: RedisValue) -> Bool {
        if case .error(let line) = reply { line.contains("Error compiling script") } else { false }
    }
}
