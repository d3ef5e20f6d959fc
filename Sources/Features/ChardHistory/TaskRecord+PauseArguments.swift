import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardMonitorModel

extension TaskRecord {
    /// The Python types whose repr wraps a string, as in `UUID('…')`.
    private static let wrapperTypes = ["UUID", "Decimal"]

    /// Whether the task's printed arguments match a pause's condition.
    ///
    /// Events do not name positional arguments, so for a name that is not a keyword, any of them may have the value.
    func hasArgument(_ name: String, value: String) -> Bool {
        // Only a pause's value has a fingerprint after the mark.
        let value = value.hasPrefix(Redaction.mark) ? Redaction.mark : value
        guard argumentsMayContain(value) else { return false }
        if let args, Self.wrappedForms(of: value).contains(where: { args.contains($0) }) { return true }

        guard let keywords = try? PythonReprReader.keywords(kwargs ?? "{}") else {
            return keywordTextContains(name, value: value)
        }
        let positional = args.flatMap { try? PythonReprReader.arguments($0) } ?? []
        return Self.bindings(for: name, positional: positional, keywords: keywords).contains { arguments in
            if arguments.key([name]) == "\(name)=\(value)" { return true }
            return arguments[name].map { PythonRepr.repr($0) } == value
        }
    }

    /// A quick test that spares most tasks the parsing. Python prints JSON's constants differently, so those pass.
    private func argumentsMayContain(_ value: String) -> Bool {
        if ["true", "false", "null"].contains(value) { return true }
        if let kwargs, kwargs.contains(value) { return true }
        return args?.contains(value) ?? false
    }

    /// The ways in which the arguments may supply `name`, which can be a path such as `order.id`.
    private static func bindings(for name: String, positional: [CeleryValue], keywords: CeleryMap) -> [FlowArguments] {
        let parameter = String(name.prefix { $0 != "." })
        let isKeywordOrIndex = keywords[name] != nil || keywords[parameter] != nil || Int(parameter) != nil
        if isKeywordOrIndex { return [FlowArguments(args: positional, kwargs: keywords, parameters: [])] }
        return positional.map { FlowArguments(args: [$0], kwargs: [:], parameters: [parameter]) }
    }

    /// Searches keyword arguments that cannot be parsed, because Celery has truncated them or they have a typed value.
    private func keywordTextContains(_ name: String, value: String) -> Bool {
        guard let kwargs else { return false }
        let plain = ["\(value), ", "'\(value)', ", "\(value)}", "'\(value)'}"]
        return (Self.wrappedForms(of: value) + plain).contains { kwargs.contains("'\(name)': \($0)") }
    }

    private static func wrappedForms(of value: String) -> [String] { wrapperTypes.map { "\($0)('\(value)')" } }
}
