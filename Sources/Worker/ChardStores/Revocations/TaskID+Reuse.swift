import ChardClient

extension TaskID {
    /// Whether no later task can have this ID, because it is a generated UUID, as Celery's IDs are.
    ///
    /// Apps reuse the IDs that they derive from a name or from arguments. Those include digests in hex, and UUIDs of
    /// the versions 3 and 5.
    package static func isNeverReused(_ id: String) -> Bool {
        let bytes = id.utf8
        guard bytes.count == 36, isUnique(id) else { return false }
        let version = bytes[bytes.index(bytes.startIndex, offsetBy: 14)]
        return version != UInt8(ascii: "3") && version != UInt8(ascii: "5")
    }
}
