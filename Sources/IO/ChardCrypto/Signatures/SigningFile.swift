import ChardIO
import Foundation

/// A key or certificate file, as it was when this value was made. Two values differ if the file has changed.
struct SigningFile: Sendable, Hashable {
    private static let mostBytes = 1 << 20

    let path: String
    private let version: FileStamp

    /// Nil unless the path leads to a regular file.
    init?(_ path: String) {
        guard let version = FileStamp(path) else { return nil }
        self.path = path
        self.version = version
    }

    /// A file, the files of a folder, or those that match a pattern. Hidden files are skipped, as in Celery.
    static func all(at path: String) -> [SigningFile] {
        if let file = SigningFile(path) { return [file] }
        if let names = try? FileManager.default.contentsOfDirectory(atPath: path) {
            return names.filter { !$0.hasPrefix(".") }.sorted().compactMap { SigningFile("\(path)/\($0)") }
        }
        var found = glob_t()
        defer { globfree(&found) }
        guard glob(path, 0, nil, &found) == 0 else { return [] }
        return (0..<Int(found.gl_pathc)).compactMap { found.gl_pathv[$0].flatMap { SigningFile(String(cString: $0)) } }
    }

    func parsed<Value>(by parse: ([UInt8]) throws -> Value) throws(SigningError) -> Value {
        guard let file = FileHandle(forReadingAtPath: path) else {
            throw SigningError("cannot read \(path); check its permissions")
        }
        defer { try? file.close() }
        do {
            return try parse([UInt8](try file.read(upToCount: Self.mostBytes) ?? Data()))
        } catch {
            throw SigningError("cannot use \(path): \(error)")
        }
    }
}
