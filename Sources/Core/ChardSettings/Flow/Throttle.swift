/// A limit on starts across all workers (`throttle` of a task in queues.yaml).
public struct Throttle: Sendable, Hashable {
    /// At most `count` in any span of `period`: `10/s`, `5000/h`, `100000/d`, `150/15m`.
    public struct Rate: Sendable, Hashable, CustomStringConvertible {
        public let count: Int
        public let period: Duration

        static let counts = 1...1_000_000_000_000
        static let periods: ClosedRange<Duration> = .milliseconds(100) ... .seconds(31 * 86_400)
        static let form = "a rate such as 10/s, 5000/h or 150/15m, with a whole number and a period of 100ms to 31d"

        /// Nil if the text is no rate.
        public init?(_ text: String) {
            let parts = text.split(separator: "/", omittingEmptySubsequences: false).map(\.trimmed)
            guard parts.count == 2, parts[1].last?.isLetter == true, let count = Int(parts[0]),
                let period = Duration(settingText: parts[1].first?.isLetter == true ? "1" + parts[1] : parts[1]),
                Self.counts.contains(count), Self.periods.contains(period)
            else { return nil }
            self.count = count
            self.period = period
        }

        public var description: String {
            let unit = period.settingText
            return "\(count)/\(unit.count == 2 && unit.first == "1" ? String(unit.dropFirst()) : unit)"
        }
    }

    /// How much of each rate one start uses.
    public enum Cost: Sendable, Hashable, ExpressibleByIntegerLiteral {
        case fixed(Int)
        /// The number in this argument.
        case argument(String)

        public init(integerLiteral value: Int) { self = .fixed(value) }

        package var argument: String? { if case .argument(let name) = self { name } else { nil } }
    }

    /// Tasks with the same name share the budget. Nil stands for the task's name.
    public var name: String?
    /// Each value of these arguments has its own budget. If empty, all tasks share one.
    public var key: [String]
    /// All of them apply. Without any, only ``Throttled`` holds tasks back.
    public var rates: [Rate]
    public var cost: Cost

    /// - Parameters:
    ///   - rates: Such as `"10/s", "5000/h"`.
    ///   - name: Shares the budget with other tasks.
    ///   - key: Names of arguments, or their positions.
    ///   - cost: A number, or `.argument("tokens")`.
    public init(_ rates: Rate..., name: String? = nil, key: String..., cost: Cost = 1) {
        self.rates = rates
        self.name = name
        self.key = key
        self.cost = cost
    }

    /// The rate with the lowest count. A higher cost can never start.
    package var narrowest: Rate? { rates.min { $0.count < $1.count } }

    init?(reading reader: SettingsReader, below key: ConfigKey) {
        let keys = ConfigKeys.TaskThrottle.self
        guard let section = reader.sectionOrValue(key, known: keys.all) else { return nil }
        guard case .section(let section) = section else {
            self.init()
            rates = Self.rates(reader, key)
            return
        }
        self.init(name: section.ruleName(keys.name))
        self.key = section.values(keys.key)?.map(\.text) ?? []
        rates = Self.rates(section, keys.rate)
        guard let value = section.given(keys.cost) else { return }
        guard Double(plainNumber: value.text.trimmed) != nil else {
            cost = .argument(value.text)
            return
        }
        let most = narrowest?.count ?? Rate.counts.upperBound
        guard let number = Int(value.text.trimmed), (0...most).contains(number) else {
            let text = "must be the name of an argument, or a whole number from 0 to \(most), not \(value.quoted)"
            section.problem(text, keys.cost, at: value)
            return
        }
        cost = .fixed(number)
    }

    private static func rates(_ reader: SettingsReader, _ key: ConfigKey) -> [Rate] {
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
    /// An invalid literal ends the program at its start.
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
