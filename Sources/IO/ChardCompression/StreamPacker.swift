import Synchronization

/// Packs a stream so that whoever reads it can read each part at once. What is like an earlier part costs next to nothing.
package final class StreamPacker: Sendable {
    /// By its name in HTTP (https://www.iana.org/assignments/http-parameters).
    package enum Coding: String, Sendable, CaseIterable { case zstd, gzip }

    private let encoder: Mutex<StreamEncoder>

    /// - Parameter isQuick: With a fraction of the time, and somewhat more bytes.
    package init(_ coding: Coding, isQuick: Bool = false) throws(CompressionError) {
        encoder = Mutex(try StreamEncoder(coding, isQuick: isQuick))
    }

    /// - Parameter isLast: Whether the stream ends with it.
    package func pack(_ bytes: [UInt8], isLast: Bool = false) throws(CompressionError) -> [UInt8] {
        try encoder.withLock { encoder throws(CompressionError) in try encoder.pack(bytes, isLast: isLast) }
    }
}
