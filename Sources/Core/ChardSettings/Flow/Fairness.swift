/// Shares a queue's run time between the values of an argument (`fair` of a task or a queue in queues.yaml).
public struct Fairness: Sendable, Hashable {
    /// The arguments that identify the customer whom a task works for.
    public var key: [String]
    /// The relative shares, by the key's value. All other values have the weight 1.
    public var weights: [String: Double]

    package static let weightRange = 0.001...1000.0

    /// - Parameters:
    ///   - key: Names of arguments, their positions, or the header `tenant_id`.
    ///   - weights: From 0.001 to 1,000. A value with the weight 2 gets twice the run time.
    public init(key: String..., weights: [String: Double] = [:]) {
        self.key = key
        self.weights = weights
    }

    /// Reads the setting, which is a key or a map. Returns nil if it is not set.
    init?(reading reader: SettingsReader, below key: ConfigKey) {
        let keys = ConfigKeys.Fair.self
        guard let section = reader.sectionOrValue(key, known: keys.all) else { return nil }
        self.init()
        guard case .section(let section) = section else {
            self.key = reader.values(key)?.map(\.text) ?? []
            if self.key.isEmpty || self.key == ["true"] { reader.problem("needs a key; \(Self.advice)", key) }
            return
        }

        self.key = section.values(keys.key)?.map(\.text) ?? []
        if self.key.isEmpty { section.problem("is missing; \(Self.advice)", keys.key) }
        let weightsSection = section.section(keys.weights, known: nil)
        for value in weightsSection.names {
            weights[value] = weightsSection.number(ConfigKey(value, "", isScalar: false), in: Self.weightRange)
        }
    }

    private static let advice = "name the argument that identifies a customer, e.g. key: customer_id"
}
