/// A durable process that is defined in Swift. It is equivalent to a file for `chard process publish`.
///
/// ```swift
/// let order = try DurableProcess("order", "2.1.0") { process in
///     let id = process.input("order_id", Int.self)
///     let reserve = process.task("reserve", "shop.reserve_stock", [id]).undo("shop.release_stock")
///     process.output = process.task("charge", "shop.charge_card", [id]).after(reserve).undo("shop.refund").result
/// }
/// ```
public struct DurableProcess: Sendable {
    public let name: String
    public let version: String
    /// The definition as YAML.
    public let yaml: String
    package let definition: ProcessDefinition

    /// Defines and checks a process.
    ///
    /// - Parameters:
    ///   - name: The name of the process.
    ///   - version: A semantic version such as `2.1.0`. A changed definition needs a new version.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    ///   - define: Adds inputs and steps.
    /// - Throws: The error of `define`, or an error that lists every mistake with file and line.
    public init(
        _ name: String,
        _ version: String,
        file: String = #fileID,
        line: Int = #line,
        _ define: (ProcessBuilder) throws -> Void
    ) throws {
        let builder = ProcessBuilder()
        try define(builder)
        let text = DefinitionText(name, version, builder)
        do {
            definition = try DefinitionFile.read(text.yaml, file: file)
        } catch {
            // A program whose definition was published in language 1 must still start. It cannot publish a new version
            // until the problems are fixed.
            guard let released = try? DefinitionFile.read(text.yaml, file: file, language: .first) else {
                throw DefinitionProblems(error.problems.map { text.located($0, defaultFile: file, line: line) })
            }
            definition = released
        }
        self.name = name
        self.version = version
        yaml = text.yaml
    }
}
