import Glibc

/// Changes when a file is written, replaced or made readable. It follows links, which Kubernetes swaps in a Secret.
package struct FileStamp: Sendable, Hashable {
    private let facts: [Int]

    /// Nil if there is no regular file at the path.
    package init?(_ path: String) {
        var file = stat()
        guard stat(path, &file) == 0, file.st_mode & S_IFMT == S_IFREG else { return nil }
        facts = [
            Int(truncatingIfNeeded: file.st_dev), Int(truncatingIfNeeded: file.st_ino), file.st_size,
            file.st_ctim.tv_sec, file.st_ctim.tv_nsec,
        ]
    }
}
