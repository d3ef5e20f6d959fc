import ChardIO
import Foundation

/// A key or certificate file, as it was when this value was made. Two values differ if the file has changed.
struct SigningFile: Sendable, Hashable {
    private static let maxBytes = 1 << 20

    let path: String
    private let version: FileStamp

    /// Returns nil unless the path leads to a regular file.
    init?(_ path: String) {
        guard let version = FileStamp(path) else { return nil }
        self.path = path
        self.version = version
    }

    /// The file at a path, the files in a folder, or those that match a pattern. Hidden files are skipped, as in
    /// Celery.
    static func all(at path: String) -> [SigningFile] {
        if let file = SigningFile(path) { return [file] }
        if let names = try? FileManager.default.contentsOfDirectory(atPath: path) {
            return names.filter { !$0.hasPrefix(".") }.sorted().compactMap { SigningFile("\(path)/\($0)") }
        }
        var matches = glob_t()
        defer { globfree(&matches) }
        guard glob(path, 0, nil, &matches) == 0 else { return [] }
        let paths = (0..<Int(matches.gl_pathc)).compactMap { matches.gl_pathv[$0] }
        return paths.compactMap { SigningFile(String(cString: $0)) }
    }

    /// Reads and parses the file, and adds its path to any error.
    func parsed<Value>(by parse: ([UInt8]) throws -> Value) throws(SigningError) -> Value {
        guard let file = FileHandle(forReadingAtPath: path) else {
            throw SigningError("cannot read \(path); check its permissions")
        }
        defer { try? file.close() }
        do {
            return try parse([UInt8](try file.read(upToCount: Self.maxBytes) ?? Data()))
        } catch {
            throw SigningError("cannot use \(path): \(error)")
        }
    }
}
