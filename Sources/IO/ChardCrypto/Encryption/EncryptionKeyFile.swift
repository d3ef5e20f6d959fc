import Foundation

/// The text of a key file: one key in base64 on each line, and comments after `#`. The first key is the active one.
package struct EncryptionKeyFile: Sendable {
    /// The reason why a key file cannot be read or written.
    package struct Problem: Error, CustomStringConvertible {
        package let description: String
    }

    private static let maxBytes = 64 << 10
    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    private var lines: [(text: String, key: EncryptionKey?)] = []

    package var keys: [EncryptionKey] { lines.compactMap(\.key) }

    package init() {}

    /// Reads a key file.
    ///
    /// - Throws: Unless the file has at least one key, and nothing else but comments.
    package init(path: String) throws(Problem) {
        guard let handle = FileHandle(forReadingAtPath: path) else {
            throw Problem(description: "cannot read \(path): no such file, or permission denied")
        }
        defer { try? handle.close() }
        let data = (try? handle.read(upToCount: Self.maxBytes + 1)) ?? Data()
        guard data.count <= Self.maxBytes else {
            throw Problem(description: "\(path) is larger than 64 KiB; check the path")
        }

        let text = String(decoding: data.trimmingPrefix(Self.byteOrderMark), as: UTF8.self)
        let textLines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (index, line) in textLines.enumerated() where !line.isEmpty {
            let content = line.prefix { $0 != "#" }.trimmingCharacters(in: .whitespaces)
            let key = EncryptionKey(base64: content[...])
            guard key != nil || content.isEmpty else {
                throw Problem(description: "line \(index + 1) of \(path) is not a key of 32 bytes in base64")
            }
            lines.append((String(line), key))
        }
        guard !keys.isEmpty else { throw Problem(description: "\(path) contains no key") }
    }

    /// Appends a key, with its ID as a comment.
    package mutating func add(_ key: EncryptionKey) { lines.append(("\(key.base64)  # \(key.id)", key)) }

    /// Moves a key in front of all others, which makes it the one that encrypts.
    package mutating func activate(_ id: String) {
        guard let first = lines.firstIndex(where: { $0.key != nil }),
            let index = lines.firstIndex(where: { $0.key?.id == id })
        else { return }
        lines.insert(lines.remove(at: index), at: first)
    }

    package mutating func remove(_ id: String) { lines.removeAll { $0.key?.id == id } }

    /// Replaces the file atomically, and keeps its owner and mode. A new file is readable only by its owner.
    package func write(to path: String) throws(Problem) {
        let target = URL(fileURLWithPath: path).resolvingSymlinksInPath().path
        var template = Array("\(target).XXXXXX".utf8CString)
        let descriptor = mkstemp(&template)
        let temporary = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        guard descriptor >= 0 else { throw Self.writeProblem(path) }
        defer { close(descriptor) }

        let bytes = Array(lines.map { $0.text + "\n" }.joined().utf8)
        guard Self.copyOwnerAndMode(of: target, to: descriptor),
            Foundation.write(descriptor, bytes, bytes.count) == bytes.count,
            fsync(descriptor) == 0,
            rename(temporary, target) == 0
        else {
            let problem = Self.writeProblem(path)
            unlink(temporary)
            throw problem
        }
    }

    /// Returns false, with `errno` set, if that fails. Nothing is copied if there is no file at `path`.
    private static func copyOwnerAndMode(of path: String, to descriptor: Int32) -> Bool {
        var status = stat()
        guard stat(path, &status) == 0 else { return true }
        return fchown(descriptor, status.st_uid, status.st_gid) == 0 && fchmod(descriptor, status.st_mode & 0o777) == 0
    }

    /// Describes the current `errno`.
    private static func writeProblem(_ path: String) -> Problem {
        let reason = String(cString: strerror(errno))
        return Problem(description: "cannot write \(path): \(reason)")
    }
}
