import Synchronization

/// Compresses a stream in parts, each of which the receiver can decode as soon as it arrives.
///
/// The parts share one window, so a part that resembles an earlier one stays small.
package final class StreamCompressor: Sendable {
    /// A content coding, with its name in HTTP (https://www.iana.org/assignments/http-parameters).
    package enum Coding: String, Sendable, CaseIterable { case zstd, gzip }

    private let encoder: Mutex<StreamEncoder>

    /// - Parameter isQuick: Whether to compress much faster, for somewhat more bytes.
    package init(_ coding: Coding, isQuick: Bool = false) throws(CompressionError) {
        encoder = Mutex(try StreamEncoder(coding, isQuick: isQuick))
    }

    /// Compresses the next part of the stream.
    ///
    /// - Parameter isLast: Whether this part ends the stream.
    package func compress(_ bytes: [UInt8], isLast: Bool = false) throws(CompressionError) -> [UInt8] {
        try encoder.withLock { encoder throws(CompressionError) in try encoder.compress(bytes, isLast: isLast) }
    }
}
