import CeleryProtocol
import OrderedCollections
import Yams

/// A file of test cases for one process, such as `order.test.yaml`.
package struct ProcessTestFile {
    private let root: DefinitionSection
    /// More files or folders with definitions, relative to this file.
    package let definitionPaths: [String]

    /// Parses the file and checks its top level. `cases(with:)` reads the rest.
    package init(_ yaml: String, file: String) throws(DefinitionProblems) {
        let log = ProblemLog(file: file)
        let node = DefinitionYAML.compose(yaml, log)
        guard let root = node.flatMap({ DefinitionSection($0, "test", log) }) else {
            try log.check()
            throw DefinitionProblems([DefinitionProblem(file: file, line: nil, text: "the file is empty")])
        }

        root.expect(["process", "version", "definitions", "input", "stubs", "cases"])
        for key in ["process", "cases"] where root[key] == nil { root.report("needs the key \(key)") }
        self.root = root
        definitionPaths = root.items("definitions").compactMap { node in
            if node.scalar == nil { root.report("must be a list of files or folders", "definitions") }
            return node.scalar?.string
        }
        try log.check()
    }

    /// Reads the test cases.
    ///
    /// - Parameter library: The definitions of the process and its subprocesses.
    /// - Throws: Every problem in the file, with its line.
    package func cases(with library: [ProcessDefinition]) throws(DefinitionProblems) -> [ProcessTestCase] {
        var cases: [ProcessTestCase] = []
        if let definition = definition(in: library), let section = root.map("cases", titled: "cases") {
            let reader = TestCaseReader(root, definition, library)
            if section.entries.isEmpty { section.report("must contain at least one case") }
            cases = section.entries.compactMap(reader.read)
        }
        try root.log.check()
        return cases
    }

    /// The latest version of the process under test that `version` allows.
    private func definition(in library: [ProcessDefinition]) -> ProcessDefinition? {
        guard let name = root.text("process") else { return nil }
        var candidates = library.filter { $0.name == name }
        guard !candidates.isEmpty else {
            root.report("names \(name), which is not defined in this folder; add its path to definitions", "process")
            return nil
        }
        if let text = root.text("version") {
            let versions = candidates.map(\.version).sorted().map(\.description).joined(separator: ", ")
            candidates = candidates.filter { VersionRange(text)?.contains($0.version) == true }
            if candidates.isEmpty {
                root.report("\(text) matches no version of \(name); use one of \(versions)", "version")
            }
        }
        return candidates.max { $0.version < $1.version }
    }
}

/// Values that only test files have.
extension DefinitionSection {
    /// The map under a key.
    func map(_ key: String, titled title: String) -> DefinitionSection? {
        self[key].flatMap { DefinitionSection($0.node, title, log) }
    }

    /// The items of a list. Any other value is a list of one item.
    func items(_ key: String) -> [Node] {
        guard let node = self[key]?.node else { return [] }
        if case .sequence(let items) = node { return Array(items) }
        return [node]
    }

    /// A value in which `{{` has no meaning.
    func literal(_ key: String) -> CeleryValue? {
        guard let entry = self[key] else { return nil }
        do {
            return try DefinitionYAML.value(entry.node)
        } catch {
            report("is not a valid value: \(error)", key)
            return nil
        }
    }

    /// A map in which `{{` has no meaning.
    func literalMap(_ key: String) -> CeleryMap? {
        guard let value = literal(key) else { return nil }
        if value.mapValue == nil { report("must be a map of names and values", key) }
        return value.mapValue
    }

    /// A duration in milliseconds. Unlike one in a definition, it can be 0.
    func duration(_ key: String) -> Int? {
        guard let text = text(key) else { return nil }
        let duration = TimeSpan.read(text)
        if duration == nil { report("must be a duration such as 0s, 5m, 2h or 2d, not \(text)", key) }
        return duration
    }

    /// The first of these keys that is present. A problem is logged if several are.
    func choice(of keys: [String]) -> String? {
        let present = keys.filter { self[$0] != nil }
        if present.count > 1 { report("has \(present.joined(separator: " and ")); use only one of them") }
        return present.first
    }
}
