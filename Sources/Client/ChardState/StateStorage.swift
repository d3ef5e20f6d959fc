/// Where shared state is kept: in Redis (``StateStore``), or in memory for tests.
package protocol StateStorage: Sendable {
    /// - Parameter kind: `.session` or `.agent`.
    func documents(_ kind: StateKind) -> any DocumentStorage
    var weights: any WeightStorage { get }
    var counters: any MetricStorage { get }

    /// Follows the changes of one item, or of all items of a kind. No change after the return is missed without a gap event.
    func watch(_ kind: StateKind, _ name: String?) async throws(StateError) -> StateWatch
}

/// Versioned documents of one kind.
package protocol DocumentStorage: Sendable {
    /// Appends the data of the document with that index. It is called from several threads.
    typealias Source = @Sendable (_ index: Int, _ data: inout [UInt8]) throws(StateError) -> Void

    /// - Throws: `badName`.
    func key(_ name: String) throws(StateError) -> String

    /// - Throws: `exists`.
    func create(_ name: String, _ data: [UInt8], ttl: Lifetime) async throws(StateError) -> StateDocument
    /// - Returns: The names that existed already, in the order of `names`. If a name is given twice, the first is created.
    func createMany(_ names: [String], ttl: Lifetime, _ source: @escaping Source) async throws(StateError) -> [String]
    /// Creates or replaces.
    func put(_ name: String, _ data: [UInt8], ttl: Lifetime) async throws(StateError) -> StateDocument
    func read(_ name: String) async throws(StateError) -> StateDocument?
    /// - Returns: Those that exist, in the order of `names`.
    func readMany(_ names: [String]) async throws(StateError) -> [StateDocument]
    /// - Throws: `conflict` if the stored version is not that of `read`, `missing`.
    func replace(_ read: StateDocument, with data: [UInt8], ttl: Lifetime) async throws(StateError) -> StateDocument
    /// - Returns: Whether the document existed.
    func delete(_ name: String, version: Int?) async throws(StateError) -> Bool
    /// - Returns: Whether the document exists.
    func expire(_ name: String, _ ttl: Lifetime) async throws(StateError) -> Bool
    /// Nil if the document is missing or never expires.
    func timeToLive(_ name: String) async throws(StateError) -> Duration?

    /// Reads a document for a task, and whether a write of that task is applied already.
    func load(_ name: String, checking write: TaskWrite.Identity?) async throws(StateError) -> LoadedDocument
    /// For each write that is applied already, a number that is greater for an older write.
    func ages(of writes: [TaskWrite.Identity], to name: String) async throws(StateError) -> [Int?]
    /// Applies a task's write, unless it was applied before or its fence is stale. It is safe to repeat.
    func commit(_ name: String, _ write: TaskWrite) async throws(StateError) -> TaskWrite.Outcome
    /// The message that made these writes has finished, and will not be delivered again.
    func retire(_ writes: [TaskWrite.Identity], of name: String) async throws(StateError)
}

/// Model weights.
package protocol WeightStorage: Sendable {
    func store(_ model: String, _ weights: [UInt8], ttl: Duration?) async throws(StateError) -> ModelWeights.Info
    func load(_ model: String) async throws(StateError) -> ModelWeights?
    func info(_ model: String) async throws(StateError) -> ModelWeights.Info?
    func delete(_ model: String) async throws(StateError) -> Bool
}

/// Counters that many processes add to.
package protocol MetricStorage: Sendable {
    func increment(service: String, metric: String, by amount: Int) throws(StateError)
    func flush() async throws(StateError)
    func read(_ name: MetricName) async throws(StateError) -> MetricReading
    func delete(_ name: MetricName) async throws(StateError) -> Bool
}
