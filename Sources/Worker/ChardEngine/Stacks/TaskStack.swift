import CeleryProtocol
import ChardCrypto
import OrderedCollections

/// Where a running task is: one entry of the reply to the control command `stack`.
package struct TaskStack: Sendable, Equatable {
    package struct Frame: Sendable, Equatable {
        package var file: String
        /// The line number. Nil if Python does not know it.
        package var line: Int?
        package var function: String
        /// The source line, if the worker could read the file.
        package var code: String?
        /// Whether the frame is in the app's own code, and not in a library.
        package var isApp: Bool

        package init(file: String, line: Int?, function: String, code: String? = nil, isApp: Bool = false) {
            self.file = file
            self.line = line
            self.function = function
            self.code = code
            self.isApp = isApp
        }

        /// The frame as in a Python traceback.
        package var text: String {
            "  File \"\(file)\", line \(line.map(String.init) ?? "?"), in \(function)\n"
                + (code.map { "    \($0)\n" } ?? "")
        }
    }

    static let maxFrames = 100
    private static let maxTextLength = 500

    /// The frames, with the innermost one last.
    package var frames: [Frame]
    /// Why there are no frames, or what else the reader must know about them.
    package var note: String?

    package init(frames: [Frame] = [], note: String? = nil) {
        self.frames = frames
        self.note = note
    }

    /// The innermost frame in the app's own code.
    package var culprit: Frame? { frames.last(where: \.isApp) }

    /// The frames as in a Python traceback.
    package var text: String { frames.map(\.text).joined() }

    package var textWithNote: String { text + (note.map { "  [\($0)]\n" } ?? "") }

    /// Reads an entry of a worker's reply. The entry is not trusted, so invalid frames are skipped and texts are
    /// sanitized.
    package init(reply entry: CeleryValue) {
        var listed = entry["frames"]
        if let encrypted = listed?.stringValue {
            listed = try? JSONParser.parse(Array(Ciphertext.revealed(encrypted).utf8))
            guard listed != nil else {
                self.init(note: "The stack is encrypted, and this program does not have the key.")
                return
            }
        }
        let frames = (listed?.arrayValue ?? []).suffix(Self.maxFrames).compactMap { frame -> Frame? in
            guard let file = Self.sanitized(frame["file"]), let function = Self.sanitized(frame["function"]) else {
                return nil
            }
            return Frame(
                file: file,
                line: frame["line"]?.intValue,
                function: function,
                code: Self.sanitized(frame["code"]),
                isApp: frame["app"]?.boolValue == true
            )
        }
        self.init(frames: frames, note: Self.sanitized(entry["note"]))
    }

    /// The fields of an entry. With keys, the frames are encrypted, as tracebacks are.
    package func fields(keys: KeyRing? = nil) -> CeleryMap {
        let listed = CeleryValue.array(frames.map(Self.value(of:)))
        let encrypted = keys.map { keys in
            CeleryValue.string(String(decoding: keys.encrypt(JSONWriter.bytes(listed)), as: UTF8.self))
        }
        return ["frames": encrypted ?? listed, "note": note.map { .string($0) } ?? .null]
    }

    private static func value(of frame: Frame) -> CeleryValue {
        [
            "file": .string(frame.file),
            "line": frame.line.map { .int($0) } ?? .null,
            "function": .string(frame.function),
            "code": frame.code.map { .string($0) } ?? .null,
            "app": .bool(frame.isApp),
        ]
    }

    /// A string of limited length, without the control characters that would act on a terminal.
    private static func sanitized(_ value: CeleryValue?) -> String? {
        guard let text = value?.stringValue else { return nil }
        let scalars = text.unicodeScalars.prefix(maxTextLength).map { scalar in
            scalar.properties.generalCategory == .control ? " " : scalar
        }
        return String(String.UnicodeScalarView(scalars))
    }
}
