import Glibc

/// Reads the files of `/proc` and `/sys`.
///
/// Use this instead of Foundation, which leaks 4 KiB whenever it reads a whole file that is empty (Swift 6.3).
package enum KernelFile {
    /// Reads a whole file. Returns nil if the file cannot be opened.
    package static func text(_ path: String) -> String? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { Descriptors.close(descriptor) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4096)
        while case .bytes(let count) = Descriptors.read(descriptor, into: &buffer) { bytes += buffer[..<count] }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Reads the number from the line that starts with `name` and a space.
    package static func number(_ name: String, in path: String) -> Int? {
        let line = lines(path).first { $0.hasPrefix(name + " ") }
        return line?.split(separator: " ").dropFirst().first.flatMap { Int($0) }
    }

    /// Reads the first line as a number.
    static func number(in path: String) -> Int? { lines(path).first.flatMap { Int($0) } }

    /// Reads the non-empty lines. There are none if the file cannot be opened.
    static func lines(_ path: String) -> [Substring] {
        text(path)?.utf8.split(separator: UInt8(ascii: "\n")).map { Substring($0) } ?? []
    }
}
