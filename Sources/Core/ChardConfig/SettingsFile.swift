import Foundation

/// Reads the files that settings come from.
package enum SettingsFile {
    /// Why a file can't be used, without its name.
    package struct Problem: Error, CustomStringConvertible {
        package var description: String
    }

    /// The whole text, however it was saved; empty for an empty file.
    package static func contents(of path: String) throws(Problem) -> String {
        guard let handle = FileHandle(forReadingAtPath: path) else {
            throw Problem(description: "no such file, or permission denied")
        }
        defer { try? handle.close() }
        let data: Data
        do {
            data = try handle.read(upToCount: YAMLDocument.maxBytes + 1) ?? Data()
        } catch {
            throw Problem(description: "not a readable file")
        }
        guard data.count <= YAMLDocument.maxBytes else {
            throw Problem(description: "larger than 1 MiB; check the path")
        }
        return try text(of: Array(data))
    }

    /// False for a pipe or a device, which cannot be read twice.
    package static func isRegular(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    /// UTF-8, or UTF-16 as Windows saves it; lines end with `\n`, and no byte order mark is left.
    package static func text(of bytes: [UInt8]) throws(Problem) -> String {
        if let isBigEndian = utf16Order(bytes) {
            let units = stride(from: 0, to: bytes.count - 1, by: 2).map { index in
                let (first, second) = (UInt16(bytes[index]), UInt16(bytes[index + 1]))
                return isBigEndian ? first << 8 | second : second << 8 | first
            }
            guard bytes.count.isMultiple(of: 2), let text = String(validating: units, as: UTF16.self) else {
                throw Problem(description: "damaged UTF-16 text; save it as UTF-8")
            }
            return plainLines(text)
        }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            let read = String(decoding: bytes, as: UTF8.self).unicodeScalars.prefix { $0 != "\u{fffd}" }
            let line = 1 + read.count { $0 == "\n" }
            throw Problem(description: "not UTF-8 text (line \(line)); save it as UTF-8")
        }
        return plainLines(text)
    }

    /// Whether UTF-16 text is big endian; nil for other text. Settings begin with ASCII, so a zero byte tells, too.
    private static func utf16Order(_ bytes: [UInt8]) -> Bool? {
        guard bytes.count >= 2 else { return nil }
        switch (bytes[0], bytes[1]) {
        case (0xfe, 0xff), (0, 1...): return true
        case (0xff, 0xfe), (1..., 0): return false
        default: return nil
        }
    }

    private static func plainLines(_ text: String) -> String {
        var scalars = String.UnicodeScalarView()
        var last: Unicode.Scalar = " "
        for scalar in text.unicodeScalars {
            if scalar == "\r" || scalar == "\n" && last != "\r" {
                scalars.append("\n")
            } else if scalar != "\n" {
                scalars.append(scalar)
            }
            last = scalar
        }
        if scalars.first == "\u{feff}" { scalars.removeFirst() }
        return String(scalars)
    }
}
