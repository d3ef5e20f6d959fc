import OrderedCollections

extension DecodingLimits {
    /// For values that Swift code will use, which must be complete.
    package var exact: DecodingLimits {
        var limits = self
        limits.rejectsEquivalentKeys = true
        return limits
    }
}

extension CeleryMap {
    /// Sets a decoded member. Swift takes strings as equal if they differ only in Unicode normalization, and Python does not.
    ///
    /// - Returns: Why the map is incomplete, if the key has replaced such a different key.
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
