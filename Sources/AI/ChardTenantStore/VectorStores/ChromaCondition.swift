import ChardAIClients

/// One comparison of Chroma's `where`.
///
/// Chroma (1.5.9) converts the bound to the type of each stored number. It cuts 1.5 to 1 for stored integers, and rounds
/// a 64-bit integer for stored doubles. The converted bound is the only value that can be on the wrong side, so a second
/// comparison adds or removes it.
struct ChromaCondition {
    let key: String
    let comparison: VectorComparison
    let value: VectorValue

    init(_ key: String, _ comparison: VectorComparison, _ value: VectorValue) {
        self.key = key
        self.comparison = comparison
        // Chroma reads integers exactly, but not all doubles.
        if case .double(let number) = value, let whole = Int(exactly: number) {
            self.value = .int(whole)
        } else {
            self.value = value
        }
    }

    func write(into output: inout JSONOutput) {
        var condition = plain(comparison, value)
        if let converted {
            let holds = comparison.holds(converted, value)
            if holds != comparison.holds(order: 0) {
                condition = Self.join(holds ? "$or" : "$and", condition, test(for: converted, holds))
            }
        }
        output.raw(condition)
    }

    private var converted: VectorValue? {
        switch value {
        case .int(let number): .double(Double(number))
        case .double(let number): .int(Int(exactly: number.rounded(.towardZero)) ?? (number < 0 ? .min : .max))
        case .string, .bool: nil
        }
    }

    /// Selects the records whose value is, or is not, this number.
    private func test(for number: VectorValue, _ isEqual: Bool) -> JSONOutput {
        let comparison: VectorComparison = isEqual ? .equal : .notEqual
        let both = isEqual ? "$and" : "$or"
        switch number {
        case .int(.max):
            // The double 2^63 also equals `Int.max` in Chroma. Only the integer equals two different larger bounds.
            return Self.join(both, plain(comparison, 1e19), plain(comparison, 2e19))
        case .double(0x1p63): return Self.join(both, plain(comparison, number), test(for: .int(.max), !isEqual))
        default: return plain(comparison, ChromaCondition(key, comparison, number).value)
        }
    }

    private static func join(_ operation: String, _ first: JSONOutput, _ second: JSONOutput) -> JSONOutput {
        var output = JSONOutput()
        output.chroma(operation, [first, second]) { $0.raw($1) }
        return output
    }

    private func plain(_ comparison: VectorComparison, _ value: VectorValue) -> JSONOutput {
        var output = JSONOutput()
        output.raw("{")
        output.value(key)
        output.raw(":{")
        output.value(comparison.rawValue)
        output.raw(":")
        output.value(value)
        output.raw("}}")
        return output
    }
}

extension JSONOutput {
    /// `{"$and": [ … ]}`.
    mutating func chroma<Item>(_ operation: String, _ items: [Item], _ write: (inout JSONOutput, Item) -> Void) {
        raw("{")
        value(operation)
        raw(":")
        array(items, write)
        raw("}")
    }
}
