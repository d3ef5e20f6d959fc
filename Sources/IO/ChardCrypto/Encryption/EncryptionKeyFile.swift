import Foundation

/// The text of a key file: one key in base64 on each line, and comments after `#`. The first key is the active one.
package struct EncryptionKeyFile: Sendable {
    package struct Problem: Error, CustomStringConvertible {
        package let description: String
    }

    private static let maxBytes = 64 << 10

    private var lines: [(text: String, key: EncryptionKey?)] = []

    package var keys: [EncryptionKey] { lines.compactMap(\.key) }

    package init() {}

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
        let all = String(decoding: data.trimmingPrefix([0xEF, 0xBB, 0xBF]), as: UTF8.self).split(
            omittingEmptySubsequences: false,
            whereSeparator: \.isNewline
        )
        for (index, line) in all.enumerated() where !line.isEmpty {
            let content = line.prefix { $0 != "#" }.trimmingCharacters(in: .whitespaces)
            let key = EncryptionKey(base64: content[...])
            guard key != nil || content.isEmpty else {
                throw Problem(description: "line \(index + 1) of \(path) is not a key of 32 bytes in base64")
            }
            lines.append((String(line), key))
        }
        guard !keys.isEmpty else { throw Problem(description: "\(path) contains no key") }
    }

    package mutating func add(_ key: EncryptionKey) { lines.append(("\(key.base64)  # \(key.id)", key)) }

    package mutating func activate(_ id: String) {
        guard let first = lines.firstIndex(where: { $0.key != nil }),
            let place = lines.firstIndex(where: { $0.key?.id == id })
        else { return }
        lines.insert(lines.remove(at: place), at: first)
    }

    package mutating func remove(_ id: String) { lines.removeAll { $0.key?.id == id } }

    /// Replaces the file in one step, and keeps its owner and mode. A new file is readable only by its owner.
    package func write(to path: String) throws(Problem) {
        let target = URL(fileURLWithPath: path).resolvingSymlinksInPath().path
        var template = Array("\(target).XXXXXX".utf8CString)
        let descriptor = mkstemp(&template)
        let temporary = String(decoding: template.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
        let bytes = Array(lines.map { $0.text + "\n" }.joined().utf8)
        var old = stat()
        let isDone =
            descriptor >= 0
            && (stat(target, &old) != 0
                || fchown(descriptor, old.st_uid, old.st_gid) == 0 && fchmod(descriptor, old.st_mode & 0o777) == 0)
            && Foundation.write(descriptor, bytes, bytes.count) == bytes.count && fsync(descriptor) == 0
            && rename(temporary, target) == 0
        let reason = String(cString: strerror(errno))
        if descriptor >= 0 { close(descriptor) }
        guard isDone else {
            if descriptor >= 0 { unlink(temporary) }
            throw Problem(description: "cannot write \(path): \(reason)")
        }
    }
}
