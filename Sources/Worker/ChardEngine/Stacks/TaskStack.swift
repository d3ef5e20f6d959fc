import CeleryProtocol
import ChardCrypto
import OrderedCollections

/// Where a running task is: one entry of the reply to the control command `stack`.
package struct TaskStack: Sendable, Equatable {
    package struct Frame: Sendable, Equatable {
        package var file: String
        /// Nil if Python cannot tell.
        package var line: Int?
        package var function: String
        /// The source line, if the worker could read the file.
        package var code: String?
        /// Whether it is in the app's own code, rather than in a library.
        package var isApp: Bool

        package init(file: String, line: Int?, function: String, code: String? = nil, isApp: Bool = false) {
            self.file = file
            self.line = line
            self.function = function
            self.code = code
            self.isApp = isApp
        }

        /// As in a Python traceback.
        package var text: String {
            "  File \"\(file)\", line \(line.map(String.init) ?? "?"), in \(function)\n"
                + (code.map { "    \($0)\n" } ?? "")
        }
    }

    static let maxFrames = 100
    private static let maxText = 500

    /// The innermost frame is last.
    package var frames: [Frame]
    /// Why there are no frames, or what else the reader must know about them.
    package var note: String?

    package init(frames: [Frame] = [], note: String? = nil) { (self.frames, self.note) = (frames, note) }

    /// The innermost frame in the app's own code.
    package var culprit: Frame? { frames.last(where: \.isApp) }

    /// The frames as in a Python traceback.
    package var text: String { frames.map(\.text).joined() }

    package var textWithNote: String { text + (note.map { "  [\($0)]\n" } ?? "") }

    /// Reads an entry, which may hold anything.
    package init(reply entry: CeleryValue) {
        var listed = entry["frames"]
        if let hidden = listed?.stringValue {
            listed = try? JSONParser.parse(Array(Ciphertext.revealed(hidden).utf8))
            guard listed != nil else {
                self.init(note: "The stack is encrypted, and this program does not have the key.")
                return
            }
        }
        let frames = (listed?.arrayValue ?? []).suffix(Self.maxFrames).compactMap { frame -> Frame? in
            guard let file = Self.line(frame["file"]), let function = Self.line(frame["function"]) else { return nil }
            return Frame(
                file: file,
                line: frame["line"]?.intValue,
                function: function,
                code: Self.line(frame["code"]),
                isApp: frame["app"]?.boolValue == true
            )
        }
        self.init(frames: frames, note: Self.line(entry["note"]))
    }

    /// The fields of an entry. With keys, the frames are encrypted, as tracebacks are.
    package func fields(keys: KeyRing? = nil) -> CeleryMap {
        let listed = CeleryValue.array(
            frames.map { frame in
                [
                    "file": .string(frame.file), "line": frame.line.map { .int($0) } ?? .null,
                    "function": .string(frame.function), "code": frame.code.map { .string($0) } ?? .null,
                    "app": .bool(frame.isApp),
                ]
            }
        )
        let hidden = keys.map {
            CeleryValue.string(String(decoding: $0.encrypt(JSONWriter.bytes(listed)), as: UTF8.self))
        }
        return ["frames": hidden ?? listed, "note": note.map { .string($0) } ?? .null]
    }

    /// Bounded, and without the control characters that would act on a terminal.
    private static func line(_ value: CeleryValue?) -> String? {
        value?.stringValue.map { text in
            let scalars = text.unicodeScalars.prefix(maxText).map {
                $0.properties.generalCategory == .control ? " " : $0
            }
            return String(String.UnicodeScalarView(scalars))
        }
    }
}
