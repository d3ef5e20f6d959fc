import ChardAIClients

/// Keeps doubles exact in stores that round some of them (see ``DoubleSpelling``).
///
/// Such a double is stored as a neighbour that the store keeps, its *substitute*. The exact value is stored beside it
/// as a string, under `chard.exact.KEY`. A double that is the substitute of another one gets that string too, so a
/// filter can tell the two apart. Numbers of up to 15 digits are never affected.
enum ExactDoubles {
    /// The start of the metadata keys that hold exact values.
    static let prefix = "chard.exact."
    /// The largest distance to a substitute, in neighbouring doubles.
    private static let maxSubstituteDistance = 8

    /// Returns the points as they are sent to a store.
    static func encode(_ points: [VectorPoint]) throws(VectorError) -> [VectorPoint] {
        var points = points
        for index in points.indices {
            for case (let key, .double(let number)) in points[index].metadata where isAmbiguous(number) {
                points[index].metadata[key] = .double(try requireSubstitute(for: number, of: key))
                points[index].metadata[prefix + key] = .string(number.description)
            }
        }
        return points
    }

    /// Restores the metadata as it was given. An exact value is ignored if another program has changed the key since.
    static func decode(_ stored: [String: VectorValue]) -> [String: VectorValue] {
        var metadata = stored
        for (name, value) in stored where name.utf8.starts(with: prefix.utf8) {
            metadata[name] = nil
            let key = String(decoding: name.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
            guard let number = exactNumber(in: value), let substitute = substitute(for: number) else { continue }
            if stored[key] == .double(substitute) { metadata[key] = .double(number) }
        }
        return metadata
    }

    private static func exactNumber(in value: VectorValue) -> Double? {
        guard case .string(let text) = value, let number = Double(text), number.isFinite else { return nil }
        return number
    }

    /// Returns the filter that selects the same points by their stored metadata.
    static func encode(_ filter: VectorFilter) throws -> VectorFilter {
        switch filter {
        case .equal(let key, let value): try condition(on: key, comparison: .equal, bound: value)
        case .notEqual(let key, let value): try condition(on: key, comparison: .notEqual, bound: value)
        case .among(let key, let values): .any(try values.map { try condition(on: key, comparison: .equal, bound: $0) })
        case .notAmong(let key, let values):
            .all(try values.map { try condition(on: key, comparison: .notEqual, bound: $0) })
        case .less(let key, let bound): try condition(on: key, comparison: .less, bound: bound)
        case .atMost(let key, let bound): try condition(on: key, comparison: .atMost, bound: bound)
        case .greater(let key, let bound): try condition(on: key, comparison: .greater, bound: bound)
        case .atLeast(let key, let bound): try condition(on: key, comparison: .atLeast, bound: bound)
        case .all(let filters): .all(try filters.map { try encode($0) })
        case .any(let filters): .any(try filters.map { try encode($0) })
        }
    }

    /// Compares substitutes, and corrects the result for the neighbours whose substitutes are on the wrong side.
    private static func condition(
        on key: String,
        comparison: VectorComparison,
        bound: VectorValue
    ) throws(VectorError) -> VectorFilter {
        let boundAsDouble: Double
        let sentBound: VectorValue
        switch bound {
        case .int(let number):
            boundAsDouble = Double(number)
            sentBound = bound
        case .double(let number):
            boundAsDouble = number
            // The stores read integers exactly.
            if let whole = Int(exactly: number) {
                sentBound = .int(whole)
            } else {
                sentBound = .double(try requireSubstitute(for: number, of: key))
            }
        case .string, .bool:
            return comparison.filter(key, bound)
        }

        var filter = comparison.filter(key, sentBound)
        guard !DoubleSpelling.isShort(boundAsDouble) else { return filter }

        for number in neighbours(of: boundAsDouble, within: 2 * maxSubstituteDistance) {
            guard let stored = substitute(for: number).map(VectorValue.double) else { continue }
            let shouldPass = comparison.holds(.double(number), bound)
            guard shouldPass != comparison.holds(stored, sentBound) else { continue }

            filter = correcting(filter, key: key, number: number, storedAs: stored, shouldPass: shouldPass)
        }
        return filter
    }

    /// Adds an exception to a filter, which lets one number pass or keeps it out.
    private static func correcting(
        _ filter: VectorFilter,
        key: String,
        number: Double,
        storedAs stored: VectorValue,
        shouldPass: Bool
    ) -> VectorFilter {
        let exactText = VectorValue.string(number.description)
        if shouldPass {
            let isThisNumber = VectorFilter.all([.equal(key, stored), .equal(prefix + key, exactText)])
            return .any([filter, isThisNumber])
        }
        let isOtherNumber = VectorFilter.any([.notEqual(key, stored), .notEqual(prefix + key, exactText)])
        return .all([filter, isOtherNumber])
    }

    /// Whether a number needs its exact value beside it, because it has a substitute or may be one.
    private static func isAmbiguous(_ number: Double) -> Bool {
        guard !DoubleSpelling.isShort(number) else { return false }
        guard DoubleSpelling.isStable(number) else { return true }
        // Only unstable doubles lie between a double and its substitute.
        return [number.nextDown, number.nextUp].contains { $0.isFinite && !DoubleSpelling.isStable($0) }
    }

    private static func requireSubstitute(for number: Double, of key: String) throws(VectorError) -> Double {
        if let substitute = substitute(for: number) { return substitute }
        throw VectorError(
            .badMetadata,
            "the number \(number) for \"\(VectorRules.shortened(key))\" cannot be stored or compared exactly, because "
                + "vector stores round it; use an integer, a string or fewer digits"
        )
    }

    /// Returns the nearest double that a store keeps, or nil if none is near enough.
    ///
    /// It prefers the side to which the store rounds, because the store holds that double if another program wrote the
    /// number. Short numbers and integers are never reached, so they compare correctly.
    private static func substitute(for number: Double) -> Double? {
        if DoubleSpelling.isStable(number) { return number }
        let roundsUp = DoubleSpelling.reparsed(number) > number
        for goesUp in [roundsUp, !roundsUp] {
            var candidate = number
            for _ in 0..<maxSubstituteDistance {
                candidate = goesUp ? candidate.nextUp : candidate.nextDown
                let reachesInteger = candidate == candidate.rounded() && number != number.rounded()
                guard candidate.isFinite, !DoubleSpelling.isShort(candidate), !reachesInteger else { break }
                if DoubleSpelling.isStable(candidate) { return candidate }
            }
        }
        return nil
    }

    private static func neighbours(of number: Double, within steps: Int) -> [Double] {
        let below = sequence(first: number.nextDown, next: \.nextDown).prefix(steps)
        let above = sequence(first: number, next: \.nextUp).prefix(steps + 1)
        return (Array(below) + above).filter(\.isFinite)
    }
}
