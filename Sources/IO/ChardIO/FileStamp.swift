import Glibc

/// The version of a file. Two stamps differ if the file was written, replaced or made readable in between.
///
/// Symbolic links are followed, because Kubernetes updates a Secret by swapping them.
package struct FileStamp: Sendable, Hashable {
    private let device: dev_t
    private let inode: ino_t
    private let size: Int
    // The time of the last change of the file's content or metadata.
    private let changeSeconds: Int
    private let changeNanoseconds: Int

    /// Returns nil if there is no regular file at the path.
    package init?(_ path: String) {
        var file = stat()
        guard stat(path, &file) == 0, file.st_mode & S_IFMT == S_IFREG else { return nil }
        device = file.st_dev
        inode = file.st_ino
        size = file.st_size
        changeSeconds = file.st_ctim.tv_sec
        changeNanoseconds = file.st_ctim.tv_nsec
    }
}
