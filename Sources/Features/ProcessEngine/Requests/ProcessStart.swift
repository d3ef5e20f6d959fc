import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// A request to start a process.
package struct ProcessStart: Sendable {
    package var name: String
    /// The versions that may be started, or nil for the latest release.
    package var version: VersionRange?
    package var input: CeleryMap
    package var project: String?
    /// A signal that is sent atomically with the start. If the process exists, it gets the signal, whatever its input
    /// is.
    package var signal: (name: String, value: CeleryValue, id: String?)?
    /// Whether the end is stored in the result backend under the process ID.
    package var replies = false
    /// A value that replaces `input` for a definition with exactly one input.
    var soleInput: CeleryValue?
    /// The task that waits for the end, if it needs more than a stored result.
    var caller: ProcessCaller?
    var parent: ProcessState.Parent?

    package init(_ name: String, version: VersionRange? = nil, input: CeleryMap = [:], project: String? = nil) {
        self.name = name
        self.version = version
        self.input = input
        self.project = project
    }

    /// Parses the version that a request names.
    static func range(_ text: String?) throws(TemplateError) -> VersionRange? {
        guard let text else { return nil }
        guard let range = VersionRange(text) else {
            throw TemplateError("invalid version \"\(text)\"; use a version or a range, such as 2.1.0, ^2 or ~2.1")
        }
        return range
    }

    /// The input by name, without defaults.
    func input(for definition: ProcessDefinition) throws(TemplateError) -> CeleryMap {
        guard let soleInput else { return input }
        guard definition.inputs.count == 1 else {
            throw TemplateError(
                "the input of \(definition.title) must be a dict, not \(soleInput.pythonTypeName), "
                    + "because the process does not have exactly one input"
            )
        }
        return [definition.inputs[0].name: soleInput]
    }

    /// Whether this start has the input that a process was started with. The process may have been migrated since.
    func matches(_ original: CeleryMap, _ definition: ProcessDefinition) -> Bool {
        guard let given = try? input(for: definition) else { return false }
        return Set(given.keys).union(original.keys).allSatisfy { name in
            var value = given[name] ?? .null
            if value.isNull, original[name] != nil {
                let declared = definition.inputs.first { $0.name == name }
                value = declared?.defaultValue ?? .null
            }
            return value.isEquivalent(to: original[name] ?? .null)
        }
    }
}

extension CeleryValue {
    /// Equality that ignores the order of keys, and under which NaN equals itself.
    fileprivate func isEquivalent(to other: CeleryValue) -> Bool {
        switch (self, other) {
        case (.map(let left), .map(let right)):
            left.count == right.count && left.allSatisfy { key, value in right[key]?.isEquivalent(to: value) == true }
        case (.array(let left), .array(let right)):
            left.elementsEqual(right) { $0.isEquivalent(to: $1) }
        case (.double(let left), .double(let right)):
            left == right || (left.isNaN && right.isNaN)
        case (.int(let integer), .double(let float)), (.double(let float), .int(let integer)):
            Int(exactly: float) == integer
        default: self == other
        }
    }
}
