import CeleryWorker
import ChardDurableProcesses
import Foundation

/// The definitions that tests can use. Each folder is read once.
struct DefinitionLibrary {
    /// The definitions that have been read, by their folder and additional paths.
    private var cache: [[String]: [ProcessDefinition]] = [:]

    /// Returns the app's definitions, those in the file's folder and its subfolders, and those in `paths`, which are
    /// relative to that folder.
    mutating func definitions(forFile file: String, additionalPaths paths: [String]) throws -> [ProcessDefinition] {
        let parent = NSString(string: file).deletingLastPathComponent
        let folder = parent.isEmpty ? "." : parent
        let cacheKey = [folder] + paths
        if let definitions = cache[cacheKey] { return definitions }

        var files = try DefinitionPaths.yamlFiles(in: folder).filter(Self.isDefinition)
        for path in paths {
            do {
                files += try DefinitionPaths.definitions(DefinitionPaths.join(folder, path))
            } catch {
                throw DefinitionProblems([DefinitionProblem(file: file, line: nil, text: "definitions: \(error)")])
            }
        }

        let definitions = try DefinitionPaths.read(files, and: AppDefinition.all).map(\.definition)
        cache[cacheKey] = definitions
        return definitions
    }

    /// Whether a file has the top-level key `process`. The folder may also contain other YAML, such as `queues.yaml`.
    private static func isDefinition(_ file: String) -> Bool {
        guard !DefinitionPaths.isTest(file), let text = try? DefinitionPaths.text(file) else { return false }
        return text.range(of: #"(?m)(^|^\{.*)["']?\bprocess["']?\s*:"#, options: .regularExpression) != nil
    }
}
