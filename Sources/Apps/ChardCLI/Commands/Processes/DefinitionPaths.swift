import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardPython
import Foundation

/// Finds and reads the files of definitions and of their tests.
enum DefinitionPaths {
    /// A valid definition, with the file and the text that it came from.
    struct Source {
        var file: String
        var yaml: String
        var definition: ProcessDefinition
    }

    static func isTest(_ file: String) -> Bool { file.hasSuffix(".test.yaml") || file.hasSuffix(".test.yml") }

    /// Throws a usage error if the path does not exist.
    static func isFolder(_ path: String) throws -> Bool {
        var isFolder: ObjCBool = false
        guard FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) else {
            throw ValidationError("\(path) does not exist")
        }
        return isFolder.boolValue
    }

    /// The YAML files in a folder and its subfolders.
    static func yamlFiles(in folder: String) throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: folder)
            .filter { $0.hasSuffix(".yaml") || $0.hasSuffix(".yml") }
            .sorted().map { join(folder, $0) }
    }

    /// Returns a path relative to a folder, in the form that messages show.
    static func join(_ folder: String, _ path: String) -> String {
        if path.hasPrefix("/") || folder == "." { return path }
        return folder.hasSuffix("/") ? folder + path : "\(folder)/\(path)"
    }

    /// Returns the definitions in a folder, or the path itself if it is a file.
    static func definitions(_ path: String) throws -> [String] {
        guard try isFolder(path) else { return [path] }
        let files = try yamlFiles(in: path).filter { !isTest($0) }
        guard !files.isEmpty else { throw ValidationError("\(path) contains no definition (.yaml or .yml)") }
        return files
    }

    static func text(_ file: String) throws(DefinitionProblems) -> String {
        guard let text = try? String(contentsOfFile: file, encoding: .utf8) else {
            throw DefinitionProblems([DefinitionProblem(file: file, line: nil, text: "cannot be read as UTF-8 text")])
        }
        return text
    }

    /// Returns the app's definitions that an argument selects. The result is empty if the argument is a path of YAML
    /// files.
    static func appDefinitions(selectedBy argument: String) throws -> [AppDefinition] {
        let exists = FileManager.default.fileExists(atPath: argument)
        let isYAMLPath = exists && !argument.hasSuffix(".py")
        if isYAMLPath { return [] }

        let selected = AppDefinition.selected(by: argument)
        if !selected.isEmpty { return selected }

        if exists {
            throw ValidationError(
                PythonApp.current == nil
                    ? "\(argument) is Python; name its app, as in `chard -A proj process …`"
                    : "\(argument) creates no chard_worker.processes.Process"
            )
        }

        // Without processes in the app, the argument can only be a path, and its reader reports that it is missing.
        if AppDefinition.all.isEmpty { return [] }
        let names = Set(AppDefinition.all.compactMap(\.selectors.first)).sorted().joined(separator: ", ")
        throw ValidationError("\(argument) is neither a file nor one of the app's processes: \(names)")
    }

    private static func source(_ file: String) throws(DefinitionProblems) -> Source {
        let yaml = try text(file)
        return Source(file: file, yaml: yaml, definition: try DefinitionFile.read(yaml, file: file))
    }

    /// Reads the definitions in files and those that the app has built. A definition that appears twice is returned
    /// once.
    ///
    /// - Throws: The problems of all definitions.
    static func read(_ files: [String], and built: [AppDefinition] = []) throws(DefinitionProblems) -> [Source] {
        var sources: [Source] = []
        var problems: [DefinitionProblem] = []

        func add(_ source: Source) {
            let definition = source.definition
            if let other = sources.first(where: { $0.definition.title == definition.title }) {
                guard other.definition != definition else { return }
                let text = "\(other.file) also defines \(definition.title); give one of them a new version"
                problems.append(DefinitionProblem(file: source.file, line: nil, text: text))
            }
            sources.append(source)
        }

        for file in files {
            do {
                add(try source(file))
            } catch {
                problems += error.problems
            }
        }
        for appDefinition in built {
            do {
                add(try appDefinition.read())
            } catch {
                problems += error.problems
            }
        }

        guard problems.isEmpty else { throw DefinitionProblems(problems) }
        return sources
    }
}

extension JSONOption {
    /// Runs `body`. With `--json`, problems in files are also printed as JSON.
    func reportingProblems<Value>(_ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch let error as DefinitionProblems where json {
            let problems = error.problems.map { problem -> CeleryValue in
                [
                    "file": .string(problem.file),
                    "line": problem.line.map(CeleryValue.int) ?? .null,
                    "text": .string(problem.text),
                ]
            }
            CeleryValue.map(["problems": .array(problems)]).printAsJSON()
            throw error
        }
    }
}
