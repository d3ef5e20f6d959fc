import ChardMonitorModel

extension Format {
    /// Formats a change of size with its sign, such as `+5 MiB`, `−120 KiB` or `0 B`.
    static func growth(_ bytes: Double) -> String {
        let size = Int(min(abs(bytes).rounded(), 1e18))
        guard size != 0 else { return Format.bytes(0) }
        return (bytes < 0 ? "−" : "+") + Format.bytes(size)
    }
}
