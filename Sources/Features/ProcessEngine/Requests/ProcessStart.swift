import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// A request to start a process.
package struct ProcessStart: Sendable {
    package var name: String
    /// nil: the latest release.
    package var version: VersionRange?
    package var input: CeleryMap
    package var project: String?
    /// Sent with the start, atomically. If the process exists, it gets the signal, whatever its input is.
    package var signal: (name: String, value: CeleryValue, id: String?)?
    /// Whether the end is stored in the result backend under the process ID.
    package var replies = false
    /// Replaces `input` for a definition with exactly one input.
    var soleInput: CeleryValue?
    var caller: ProcessCaller?
    var parent: ProcessState.Parent?

    package init(_ name: String, version: VersionRange? = nil, input: CeleryMap = [:], project: String? = nil) {
        self.name = name
        self.version = version
        self.input = input
        self.project = project
    }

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

    /// Whether it has the input that a process was started with. The process may have been migrated since.
    func matches(_ original: CeleryMap, _ definition: ProcessDefinition) -> Bool {
        guard let given = try? input(for: definition) else { return false }
        return Set(given.keys).union(original.keys).allSatisfy { name in
            var value = given[name] ?? .null
            if value.isNull, original[name] != nil {
                value = definition.inputs.first { $0.name == name }?.standard ?? .null
            }
            return value.isEquivalent(to: original[name] ?? .null)
        }
    }
}

extension CeleryValue {
    /// Equality that ignores the order of keys, and under which NaN equals itself.
    fileprivate func isEquivalent(to other: CeleryValue) -> Bool {
        switch (self, other) {
        case (.map(let a), .map(let b)): a.count == b.count && a.allSatisfy { b[$0]?.isEquivalent(to: $1) == true }
        case (.array(let a), .array(let b)): a.elementsEqual(b) { $0.isEquivalent(to: $1) }
        case (.double(let a), .double(let b)): a == b || a.isNaN && b.isNaN
        case (.int(let a), .double(let b)), (.double(let b), .int(let a)): Int(exactly: b) == a
        default: self == other
        }
    }
}
