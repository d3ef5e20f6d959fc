import ChardClient
import ChardRedis

/// What the workers know together of the partitions: a table in Redis that every worker reads and changes in one step.
///
/// Four keys, whose names share a hash tag so that a Redis Cluster keeps them together: `members` (sorted set: worker by
/// the time at which it is given up, on Redis's clock), `owners` (hash: worker by partition), `serving` (hash: the
/// partitions that a worker serves now, by worker) and `version`, which counts changes of `owners`. All expire a day
/// after the last sign of life.
package struct PartitionTable: Sendable {
    /// The table at one moment.
    package struct View: Sendable, Hashable {
        /// Workers that have given a sign of life in time.
        package var members: [String] = []
        package var assignment = PartitionAssignment()
        /// The partitions that each worker said it serves, with those that it is handing over.
        package var serving: [String: [Int]] = [:]
        package var version = 0
        /// Redis's clock, in microseconds.
        package var time = 0

        package init() {}
    }

    /// The reply to a heartbeat.
    package struct Beat: Sendable {
        /// Nil if the table is the same as at the heartbeat whose `mark` was passed.
        package var view: View?
        package var mark: String
        /// Redis's clock, in microseconds.
        package var time: Int
    }

    let client: RedisClient
    private let keys: [String]
    private static let patience = Duration.seconds(2)

    package init(client: RedisClient, prefix: String, exchange: String) {
        self.client = client
        keys = ["members", "owners", "serving", "version"].map { "\(prefix){\(exchange)}:\($0)" }
    }

    private static let readScript = LuaLibrary.stores.script(PackageResources.partition_read_lua)
    private static let beatScript = LuaLibrary.stores.script(PackageResources.partition_heartbeat_lua)
    private static let assignScript = LuaLibrary.stores.script(PackageResources.partition_assign_lua)
    private static let leaveScript = LuaLibrary.stores.script(PackageResources.partition_leave_lua)

    package func read() async throws -> View { View(try await evaluate(Self.readScript, [])) }

    /// Records a heartbeat, and reads the table unless it is unchanged since the heartbeat that returned `mark`.
    package func beat(
        _ worker: String,
        expires: Duration,
        serving: Set<Int>,
        since mark: String?
    ) async throws -> Beat {
        let milliseconds = String(Int(expires / .milliseconds(1)))
        let list = serving.sorted().map(String.init).joined(separator: ",")
        let parts = try await evaluate(Self.beatScript, [worker, milliseconds, list, mark ?? ""]).array ?? []
        guard parts.count == 3 else { return Beat(view: View(), mark: "", time: 0) }
        let view = parts[2].array?.isEmpty == true ? nil : View(parts[2])
        return Beat(view: view, mark: parts[0].text ?? "", time: parts[1].integer ?? 0)
    }

    /// Changes who has what, unless somebody else has changed it since the view; whether it was changed.
    package func assign(_ assignment: PartitionAssignment, over view: View) async throws -> Bool {
        let pairs = assignment.owners.sorted { $0.key < $1.key }.flatMap { [String($0.key), $0.value] }
        return try await evaluate(Self.assignScript, [String(view.version)] + pairs).integer == 1
    }

    /// Takes the worker out; its partitions are free at once.
    package func leave(_ worker: String) async throws { _ = try await evaluate(Self.leaveScript, [worker]) }

    private func evaluate(_ script: RedisScript, _ arguments: [String]) async throws -> RedisValue {
        try await client.evaluate(script, keys: keys, arguments: arguments, timeout: Self.patience)
    }
}

extension PartitionTable.View {
    /// Worker by partition that it serves, of those that are there; the first by name of several.
    package var claims: [Int: String] {
        var claims: [Int: String] = [:]
        for (worker, partitions) in serving.sorted(by: { $0.key > $1.key }) where members.contains(worker) {
            for partition in partitions { claims[partition] = worker }
        }
        return claims
    }

    /// What is not as it should be is left out: it is then assigned anew.
    fileprivate init(_ reply: RedisValue) {
        self.init()
        let parts = reply.array ?? []
        guard parts.count == 5 else { return }
        members = (parts[0].array ?? []).compactMap(\.text)
        for (partition, owner) in parts[1].pairs {
            if let number = Int(partition) { assignment.owners[number] = owner }
        }
        for (worker, list) in parts[2].pairs {
            serving[worker] = list.split(separator: ",").compactMap { Int($0) }
        }
        version = parts[3].integer ?? 0
        time = parts[4].integer ?? 0
    }
}
