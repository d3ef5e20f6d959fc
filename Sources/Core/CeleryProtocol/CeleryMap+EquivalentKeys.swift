import OrderedCollections

extension DecodingLimits {
    /// These limits, but rejecting a map that would lose a key. Use them for values that Swift code will read.
    package var exact: DecodingLimits {
        var limits = self
        limits.rejectsEquivalentKeys = true
        return limits
    }
}

extension CeleryMap {
    /// Inserts a decoded member.
    ///
    /// Swift treats strings that differ only in Unicode normalization as equal, and Python does not.
    ///
    /// - Returns: An error message if the key has replaced another key that differs in this way.
    @inline(__always)
    mutating func insert(_ value: CeleryValue, forDecodedKey key: String) -> String? {
        updateValue(value, forKey: key) == nil ? nil : conflict(with: key)
    }

    private func conflict(with key: String) -> String? {
        guard let index = index(forKey: key), !keys[index].utf8.elementsEqual(key.utf8) else { return nil }
        return "two keys \"\(key.prefix(60))\" differ only in Unicode normalization, so Swift cannot keep both; "
            + "normalize the keys"
    }
}
