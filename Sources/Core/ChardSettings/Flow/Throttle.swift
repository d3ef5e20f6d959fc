/// A limit on starts across all workers (`throttle` of a task in queues.yaml).
public struct Throttle: Sendable, Hashable {
    /// At most `count` starts in any span of `period`, such as `10/s`, `5000/h`, `100000/d` or `150/15m`.
    public struct Rate: Sendable, Hashable, CustomStringConvertible {
        public let count: Int
        public let period: Duration

        static let counts = 1...1_000_000_000_000
        static let periods: ClosedRange<Duration> = .milliseconds(100) ... .seconds(31 * 86_400)
        static let form = "a rate such as 10/s, 5000/h or 150/15m, with a whole number and a period of 100ms to 31d"

        /// Parses a rate. Returns nil if the text is not a valid rate.
        public init?(_ text: String) {
            let parts = text.split(separator: "/", omittingEmptySubsequences: false).map(\.trimmed)
            guard parts.count == 2 else { return nil }
            guard let count = Int(parts[0]), Self.counts.contains(count) else { return nil }
            guard let period = Self.period(from: parts[1]), Self.periods.contains(period) else { return nil }
            self.count = count
            self.period = period
        }

        /// Parses a period, which must have a unit. A unit on its own, as in `10/s`, means one of that unit.
        private static func period(from text: String) -> Duration? {
            guard let first = text.first, let last = text.last, last.isLetter else { return nil }
            return Duration(settingText: first.isLetter ? "1" + text : text)
        }

        public var description: String {
            let text = period.settingText
            let isOneUnit = text.count == 2 && text.first == "1"
            return "\(count)/\(isOneUnit ? String(text.dropFirst()) : text)"
        }
    }

    /// How much of each rate one start uses.
    public enum Cost: Sendable, Hashable, ExpressibleByIntegerLiteral {
        case fixed(Int)
        /// The cost is the number in the argument of this name.
        case argument(String)

        public init(integerLiteral value: Int) { self = .fixed(value) }

        package var argument: String? { if case .argument(let name) = self { name } else { nil } }
    }

    /// Tasks with the same name share the budget. Nil stands for the task's name.
    public var name: String?
    /// Each value of these arguments has its own budget. If empty, all tasks share one.
    public var key: [String]
    /// The rates, all of which apply. Without any, only ``Throttled`` holds tasks back.
    public var rates: [Rate]
    public var cost: Cost

    /// - Parameters:
    ///   - rates: The rates, such as `"10/s", "5000/h"`.
    ///   - name: The name under which other tasks share the budget.
    ///   - key: Names of arguments, or their positions.
    ///   - cost: A number, or `.argument("tokens")`.
    public init(_ rates: Rate..., name: String? = nil, key: String..., cost: Cost = 1) {
        self.rates = rates
        self.name = name
        self.key = key
        self.cost = cost
    }

    /// The rate with the lowest count. A task whose cost exceeds that count can never start.
    package var narrowest: Rate? { rates.min { $0.count < $1.count } }

    /// Reads the setting, which is one or more rates or a map. Returns nil if it is not set.
    init?(reading reader: SettingsReader, below key: ConfigKey) {
        let keys = ConfigKeys.TaskThrottle.self
        guard let section = reader.sectionOrValue(key, known: keys.all) else { return nil }
        guard case .section(let section) = section else {
            self.init()
            rates = Self.readRates(reader, key: key)
            return
        }
        self.init(name: section.ruleName(keys.name))
        self.key = section.values(keys.key)?.map(\.text) ?? []
        rates = Self.readRates(section, key: keys.rate)
        if let cost = readCost(section) { self.cost = cost }
    }

    /// Reads `cost`, which must fit into each of the rates. Returns nil if it is not set or is invalid.
    private func readCost(_ section: SettingsReader) -> Cost? {
        let key = ConfigKeys.TaskThrottle.cost
        guard let value = section.given(key) else { return nil }
        guard Double(plainNumber: value.text.trimmed) != nil else { return .argument(value.text) }

        let maxCost = narrowest?.count ?? Rate.counts.upperBound
        guard let number = Int(value.text.trimmed), (0...maxCost).contains(number) else {
            let text = "must be the name of an argument, or a whole number from 0 to \(maxCost), not \(value.quoted)"
            section.problem(text, key, at: value)
            return nil
        }
        return .fixed(number)
    }

    private static func readRates(_ reader: SettingsReader, key: ConfigKey) -> [Rate] {
        var rates: [Rate] = []
        for value in reader.values(key) ?? [] {
            guard let rate = Rate(value.text) else {
                reader.problem("must be \(Rate.form), not \(value.quoted)", key, at: value)
                continue
            }
            if rates.contains(where: { $0.period == rate.period }) {
                reader.problem("has two rates with the period of \(value.quoted); remove one", key, at: value)
            }
            rates.append(rate)
        }
        return rates
    }
}

extension Throttle.Rate: ExpressibleByStringLiteral {
    /// Creates a rate from a literal. An invalid literal is a programming error, and traps.
    public init(stringLiteral text: String) {
        guard let rate = Self(text) else { preconditionFailure("the throttle \"\(text)\" must be \(Self.form)") }
        self = rate
    }
}

extension SettingsReader {
    /// The name under which tasks share a rule.
    func ruleName(_ key: ConfigKey) -> String? {
        guard let value = given(key) else { return nil }
        guard FlowRules.isName(value.text) else {
            problem("must be \(FlowRules.nameForm), not \(value.quoted)", key, at: value)
            return nil
        }
        return value.text
    }
}
