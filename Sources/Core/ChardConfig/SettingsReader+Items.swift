import Yams

extension SettingsReader {
    /// One item of a list that may hold both single values and maps.
    package enum Item {
        case value(Value)
        case section(SettingsReader)
    }

    /// The items of a list, each with its place. A single item counts as a list of one; layers above the file give
    /// single values, separated by `,`.
    ///
    /// - Parameter known: The keys that may stand in a map.
    package func items(_ key: ConfigKey, known: [ConfigKey]) -> [Item]? {
        accept(key, .items)
        guard let (node, line) = node(key), !node.isNull, value(ofLayersAbove: key) == nil else {
            return values(key)?.map(Item.value)
        }
        return (node.sequence.map(Array.init) ?? [node]).enumerated().compactMap { number, item in
            let itemLine = item.mark?.line ?? line
            if item.mapping != nil {
                let place = "\(path(of: key))[\(number)]"
                return .section(SettingsReader(item, path: place, line: itemLine, known: known, context: context))
            }
            guard let scalar = item.scalar, !item.isNull else {
                problem("every item must be a single value or a map", key, line: itemLine)
                return nil
            }
            return .value(value(scalar, key, line: itemLine))
        }
    }

    /// A number with or without decimals.
    package func number(_ key: ConfigKey, in range: ClosedRange<Double>) -> Double? {
        accept(key, .number(range))
        return given(key).flatMap { number($0, key, in: range, orNone: "") }
    }

    package func optionalNumber(_ key: ConfigKey, in range: ClosedRange<Double>) -> OptionalSetting<Double>? {
        accept(key, .number(range), .noneWord)
        guard let value = value(key) else { return nil }
        return value.isNone ? .off : number(value, key, in: range, orNone: ", or none").map { .on($0) }
    }

    private func number(
        _ value: Value,
        _ key: ConfigKey,
        in range: ClosedRange<Double>,
        orNone: String
    ) -> Double? {
        if let number = Double(plainNumber: value.text.trimmed), range.contains(number) { return number }
        let limits = "from \(range.lowerBound) to \(range.upperBound)\(orNone)"
        problem("must be a number \(limits), not \(value.quoted)", key, at: value)
        return nil
    }

    /// The section below that key; nil when the file has the word `none` in its place.
    package func optionalSection(_ key: ConfigKey, known: [ConfigKey]?) -> SettingsReader? {
        accept(key, .noneWord)
        if node(key)?.node.scalar?.string == "none" { return nil }
        return section(key, known: known)
    }
}
