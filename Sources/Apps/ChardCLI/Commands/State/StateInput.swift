import ArgumentParser
import CeleryWorker
import ChardState
import Foundation

/// Reads a command's input. It stops at a size limit, because a pipe may never end.
enum StateInput {
    private static let chunkSize = 1 << 20

    /// Reads a file, or standard input if the path is `-`.
    static func bytes(ofFile path: String, limit: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        do {
            let file = path == "-" ? .standardInput : try FileHandle(forReadingFrom: URL(fileURLWithPath: path))
            while bytes.count <= limit, let chunk = try file.read(upToCount: chunkSize), !chunk.isEmpty {
                bytes += chunk
            }
        } catch {
            throw CeleryError.notRunning("cannot read \(path): \(error.localizedDescription)")
        }
        guard bytes.count <= limit else {
            throw CeleryError.notRunning("the input is larger than the limit of \(limit) bytes")
        }
        return bytes
    }

    /// Parses a JSON argument, or standard input if the argument is `-`.
    static func json(_ text: String) throws -> CeleryValue {
        let bytes = text == "-" ? try bytes(ofFile: text, limit: StateOptions().maxDocumentBytes) : Array(text.utf8)
        do {
            return try JSONParser.parse(bytes)
        } catch {
            throw ValidationError("the data must be JSON, with strings in double quotes: \(error)")
        }
    }
}
