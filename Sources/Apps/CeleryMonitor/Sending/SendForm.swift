import CeleryProtocol
import ChardMonitorModel
import Foundation
import OrderedCollections

/// The fields of the form that sends a task, and the checks that they must pass.
struct SendForm: Sendable {
    let fields: ActionForm
    let name: String

    /// Precedes a parameter's name in the name of its field.
    static let parameterPrefix = "arg."
    private static let maxCountdown = 365.0 * 86_400

    init(_ fields: ActionForm) {
        self.fields = fields
        name = fields.value("name")?.trimmingCharacters(in: .whitespaces) ?? ""
    }

    /// The field's text without surrounding spaces, or nil if that is empty.
    func text(_ key: String) -> String? {
        let text = fields.value(key)?.trimmingCharacters(in: .whitespacesAndNewlines)
        return text?.isEmpty == false ? text : nil
    }

    /// Validates the form, and returns the call that it describes.
    ///
    /// - Parameter task: The task's description, or nil if its signature is unknown.
    func posting(for task: TaskDescription?, _ redaction: Redaction) throws(PageError) -> TaskPosting {
        var posting = try postingWithoutParameters()
        // Parameters are passed by keyword, so that redaction, tenants and partitions see their names.
        for (key, _) in fields.fields where key.hasPrefix(Self.parameterPrefix) {
            let parameter = String(key.dropFirst(Self.parameterPrefix.count))
            let reader = FieldReader(parameter, of: task, redaction)
            guard let value = try reader.value(fields.value(key) ?? "") else { continue }
            guard posting.kwargs[parameter] == nil else { throw Self.givenTwice(parameter) }
            posting.kwargs[parameter] = value
        }
        if let task { try check(posting, against: task) }
        return posting
    }

    /// Reads the queue, the countdown and the JSON fields.
    private func postingWithoutParameters() throws(PageError) -> TaskPosting {
        var options: CeleryMap = ["queue": CeleryValue(text("queue"))]
        if let text = text("countdown") {
            guard let seconds = Double(text), (0...Self.maxCountdown).contains(seconds) else {
                throw .badRequest("The countdown must be a number of seconds, from 0 to one year.")
            }
            options["countdown"] = .double(seconds)
        }
        options["args"] = try text("args").map { text throws(PageError) in try Self.json(text, "args") }
        options["kwargs"] = try text("kwargs").map { text throws(PageError) in try Self.json(text, "kwargs") }

        do {
            return try TaskPosting(options)
        } catch {
            throw .badRequest(error.text)
        }
    }

    /// Rejects arguments that do not fit the task's signature.
    private func check(_ posting: TaskPosting, against task: TaskDescription) throws(PageError) {
        guard task.isVariadic || posting.args.count <= task.parameters.count else {
            let limit = Format.number(task.parameters.count, "positional argument")
            throw .badRequest("\(name) takes at most \(limit), not \(posting.args.count).")
        }

        let positional = task.parameters.prefix(posting.args.count)
        if let twice = posting.kwargs.keys.first(where: positional.contains) { throw Self.givenTwice(twice) }
        if !task.acceptsOtherArguments,
            let unknown = posting.kwargs.keys.first(where: { !task.allParameters.contains($0) })
        {
            throw .badRequest("\(name) has no parameter \(Format.short(unknown, 60)).")
        }

        let missing = task.allParameters.dropFirst(positional.count).filter {
            posting.kwargs[$0] == nil && !task.optional.contains($0)
        }
        // A decorator may supply an argument, so the user can overrule this check.
        guard missing.isEmpty || text("incomplete") == "yes" else {
            throw .badRequest(Self.missingStart + "\(missing.joined(separator: ", ")).")
        }
    }

    /// The start of the error that the field `incomplete` overrules.
    static let missingStart = "Enter a value for "

    private static func givenTwice(_ parameter: String) -> PageError {
        .badRequest("The argument \(Format.short(parameter, 60)) is given twice.")
    }

    private static func json(_ text: String, _ field: String) throws(PageError) -> CeleryValue {
        guard let value = try? JSONParser.parse(Array(text.utf8)) else {
            throw .badRequest("The field \(field) is not valid JSON. Use double quotes, and null, true and false.")
        }
        return value
    }
}
