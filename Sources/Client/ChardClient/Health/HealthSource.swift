/// A process, or its main part, that can tell how it fares.
public protocol HealthSource: Sendable {
    /// `worker`, `beat`, `monitor` or `autoscaler`.
    var kind: String { get }
    /// Tells this one from others, e.g. the node name.
    var name: String { get }
    /// What it serves: the names of its queues.
    var tags: [String] { get }

    /// Looks now; within two seconds, whatever hangs.
    func health() async -> ProcessHealth

    /// What it counts, for Prometheus.
    func metrics() -> [HealthMetric]
}

/// A family of numbers (Prometheus' data model), each with its labels.
public struct HealthMetric: Sendable {
    public var name: String
    /// It only grows; its name ends in `_total`.
    public var isCounter: Bool
    public var help: String
    public var samples: [(labels: [(String, String)], value: Double)]
    /// Of a histogram, which has no `samples`.
    package var distributions: [Distribution] = []

    package struct Distribution: Sendable {
        package var labels: [(String, String)]
        /// For each upper bound how many were not above it.
        package var counts: [(bound: Double, count: Int)]
        package var sum: Double

        package init(labels: [(String, String)], counts: [(bound: Double, count: Int)], sum: Double) {
            self.labels = labels
            self.counts = counts
            self.sum = sum
        }
    }

    package init(_ name: String, _ help: String, _ distributions: [Distribution]) {
        self.name = name
        self.help = help
        isCounter = false
        samples = []
        self.distributions = distributions
    }

    public init(
        _ name: String,
        isCounter: Bool = false,
        _ help: String,
        _ samples: [(labels: [(String, String)], value: Double)]
    ) {
        self.name = name
        self.isCounter = isCounter
        self.help = help
        self.samples = samples
    }

    public init(_ name: String, isCounter: Bool = false, _ help: String, _ value: Double) {
        self.init(name, isCounter: isCounter, help, [([], value)])
    }
}
