import CeleryProtocol
import ChardWeb
import OrderedCollections

/// Takes the values of secret arguments out of what is kept and shown, by the arguments' names (`monitor.redact`).
///
/// In texts a value is found behind its name: `'password': 'x'` and `"password": "x"` as in Python's reprs and JSON, at
/// any depth and inside strings too, `password=x`, `Authorization: Bearer x`, `('token', 'x')`, `--password x`, and
/// `scheme://user:password@host`. A text that was cut inside a value loses all from there on. Positional arguments get
/// their names from `signatures`.
package struct Redaction: Sendable {
    /// What stands where a value was.
    package static let mark = "***"
    /// Not `*token*`, which would hide how many tokens a model has used; not `*ssn*`, which is in `className`.
    package static let usualSecrets = [
        "*password*", "*passwd*", "*passphrase*", "pwd", "*_pwd", "*secret*", "*token", "*token_value", "*api_key*",
        "*apikey*", "*authorization*", "*credential*", "*private_key*", "*privatekey*", "*access_key*", "*accesskey*",
        "*cookie*", "sessionid", "*session_id", "jwt", "*_jwt", "*card_number*", "*cardnumber*", "cvv", "*_cvv", "cvc",
        "*_cvc", "ssn", "*_ssn", "ssn_*",
    ]

    private let patterns: [NamePattern]
    /// Removed wherever they appear, also without a name.
    package private(set) var values = SecretValues()
    private var knowsArguments = false

    /// The names of a task's positional parameters, preferably on that worker. Empty if they are unknown.
    var signatures: Signatures = { _, _ in [] }

    let fingerprintKey: [UInt8]

    /// - Parameters:
    ///   - patterns: Names, `*` for any characters. None: nothing is taken out.
    ///   - fingerprintKey: A secret that the monitor and the commands share, but their readers do not know.
    package init(_ patterns: [String], fingerprintKey: String = "") {
        self.patterns = patterns.map(NamePattern.init)
        self.fingerprintKey = Array("chard \(fingerprintKey)".utf8)
    }

    package func isSecret(_ name: some Sequence<UInt8>) -> Bool {
        let normal = NamePattern.normal(name)
        return patterns.contains { $0.matches(normal) }
    }

    /// The text without secrets; in time proportional to its length, whatever it holds.
    package func text(_ text: String) -> String {
        guard !patterns.isEmpty else { return text }
        var scanner = RedactionScanner(Array(text.utf8), self)
        return values.removed(from: scanner.run())
    }

    /// The text without secrets, and the secrets. nil: it has none.
    package func split(_ text: String) -> (shown: String, secrets: SecretValues)? {
        guard !patterns.isEmpty else { return nil }
        let bytes = Array(text.utf8)
        var scanner = RedactionScanner(bytes, self)
        let shown = scanner.run()
        return scanner.removed.isEmpty ? nil : (shown, SecretValues(printed: scanner.removed.map { bytes[$0] }))
    }

    /// Also removes these values. Nil if the task's arguments are unknown.
    package func hiding(_ secrets: SecretValues?) -> Redaction {
        var copy = self
        if let secrets { copy.values.add(secrets) }
        copy.knowsArguments = knowsArguments || secrets != nil
        return copy
    }

    /// Also removes the values of the secrets among these arguments.
    package func hidingSecrets(args: CeleryValue, kwargs: CeleryValue, of task: String? = nil) -> Redaction {
        let named = zip(parameters(of: task), args.arrayValue ?? []).filter { isSecret($0.0.utf8) }
        let positional = CeleryMap(named, uniquingKeysWith: { $1 })
        return hiding(split(PythonRepr.full(.array([.map(positional), args, kwargs])))?.secrets ?? SecretValues())
    }

    /// Whether the task may have secret arguments whose values are unknown here, for example after a restart.
    package func lacksSecrets(of task: TaskRecord) -> Bool { isEnabled && !knowsArguments && task.mayHaveSecrets }

    package var isEnabled: Bool { !patterns.isEmpty }
    private var hidesValues: Bool { !values.isEmpty }

    package func text(_ text: String?) -> String? { text.map { self.text($0) } }

    /// The value without secrets, in maps and texts at any depth.
    package func value(_ value: CeleryValue) -> CeleryValue { patterns.isEmpty ? value : self.value(value, depth: 0) }

    /// Deeper than this nothing is shown.
    private static let maxDepth = 100

    private func value(_ value: CeleryValue, depth: Int) -> CeleryValue {
        guard depth < Self.maxDepth else { return .string(Self.mark) }
        switch value {
        case .string(let text): return .string(self.text(text))
        case .int(let number) where hidesValues: return text("\(number)") == "\(number)" ? value : .string(Self.mark)
        case .bytes(let bytes):
            let text = String(decoding: bytes, as: UTF8.self)
            let shown = self.text(text)
            return shown == text ? value : .bytes(Array(shown.utf8))
        case .array(let items): return .array(items.map { self.value($0, depth: depth + 1) })
        case .map(let map):
            var shown = map
            for (key, item) in map {
                // That there is none is no secret.
                guard item != .null else { continue }
                shown[key] = isSecret(key.utf8) ? .string(Self.mark) : self.value(item, depth: depth + 1)
            }
            // A task in a worker's reply, or a signature.
            if let args = shown["args"] { shown["args"] = hidingPositions(args, parameters(in: map)) }
            return .map(shown)
        default: return value
        }
    }
}
