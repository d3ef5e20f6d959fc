/// A process that is defined in code: the same as a file for `chard process publish`, and checked as it is.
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
    /// The definition as a file has it.
    public let yaml: String
    package let definition: ProcessDefinition

    /// Defines a process, and checks it.
    ///
    /// - Parameters:
    ///   - name: What it is called.
    ///   - version: As in `2.1.0`: whatever says something else needs another.
    ///   - file: Named in complaints.
    ///   - line: Named in complaints.
    ///   - define: Adds inputs and steps.
    /// - Throws: What `define` throws, or an error that tells all that is wrong, with file and line.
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
            throw DefinitionProblems(error.problems.map { text.placed($0, in: file, line) })
        }
        (self.name, self.version, yaml) = (name, version, text.yaml)
    }
}
