/// Names of models as Ollama compares them.
package enum ModelName {
    /// The name with its tag: `all-minilm` means `all-minilm:latest`.
    static func full(_ name: String) -> String {
        let last = name.split(separator: "/").last ?? ""
        return last.contains(":") ? name : name + ":latest"
    }

    /// Equal for names of the same model: case does not matter.
    package static func key(_ name: String) -> String { full(name).lowercased() }

    /// The name as people write it.
    static func short(_ name: String) -> String {
        name.hasSuffix(":latest") ? String(name.dropLast(":latest".count)) : name
    }
}
