import CeleryWorker
import ChardHTTP
import ChardIO

/// `data.processing.checksum(url=None, text=None)` returns the SHA-256 and the size in bytes of one of the two.
///
/// A text is taken as UTF-8. A URL must be http or https and is fetched from wherever the worker can reach; local files
/// are never read. Python sees ValueError for wrong arguments, OSError for a download that failed, TimeoutError for one
/// that took too long.
struct ChecksumTask: RunnableTask {
    static let name = "data.processing.checksum"

    var url: String?
    var text: String?

    struct Checksum: Codable {
        /// 64 lowercase hexadecimal digits.
        var sha256: String
        var size: Int
    }

    func run(_ context: TaskContext) async throws -> Checksum {
        switch (url, text) {
        case (let url?, nil):
            return try await Self.checksum(at: url, context.anonymousHTTPClient)
        case (nil, let text?): return Self.checksum(of: text)
        default: throw ExceptionRecord.valueError("pass either url or text")
        }
    }

    private static func checksum(of text: String) -> Checksum {
        let bytes = Array(text.utf8)
        return Checksum(sha256: Digest.hex(Digest.sha256(bytes)), size: bytes.count)
    }

    private static func checksum(at url: String, _ client: HTTPClientSettings) async throws -> Checksum {
        let hash = DigestStream()
        let size = try await HTTPDownload(client: client).reduce(url, into: 0) { size, bytes in
            hash.add(bytes)
            size += bytes.count
        }
        return Checksum(sha256: Digest.hex(hash.end()), size: size)
    }
}
