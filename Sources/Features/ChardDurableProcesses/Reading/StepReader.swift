import CeleryProtocol
import Yams

/// Reads one step of a definition.
struct StepReader {
    let section: DefinitionSection

    private static let maxNameBytes = 100

    /// Logs a problem if the name of a step or a process is invalid. `subject` is how the problem refers to the name.
    static func check(_ name: String, _ subject: String, _ log: ProblemLog, _ line: Int?, allowsDots: Bool = false) {
        let hasValidCharacters = name.unicodeScalars.allSatisfy { scalar in
            scalar == "." ? allowsDots : scalar.isASCII && TemplatePath.isKeyCharacter(scalar)
        }
        if hasValidCharacters, (1...maxNameBytes).contains(name.utf8.count) { return }

        let signs = allowsDots ? "'.', '_' or '-'" : "'_' or '-'"
        log.add(
            "\(subject) must be 1 to \(maxNameBytes) letters, digits, \(signs), not \"\(name.prefix(100))\"",
            line: line
        )
    }

    /// Reads an entry of `steps` or `finally`. Returns nil if a problem prevents that.
    static func step(_ entry: DefinitionSection.Entry, isFinally: Bool, _ log: ProblemLog) -> StepDefinition? {
        checkStepName(entry, log)
        guard let section = DefinitionSection(entry.node, "step \(entry.name)", log) else { return nil }
        guard let kind = kind(of: section) else { return nil }

        // Misplaced `undo` and `within` are reported with a reason instead of as unknown keys.
        let explained = [DefinitionKey.undo, .within].filter { key in
            section[key.name] != nil && !kind.keys.contains { $0.name == key.name }
        }
        section.expect(keys: kind.keys + explained)
        return StepReader(section: section).step(named: entry.name, kind: kind, isFinally: isFinally)
    }

    private static func checkStepName(_ entry: DefinitionSection.Entry, _ log: ProblemLog) {
        check(entry.name, "a step name", log, entry.line)
        if TemplatePath.roots.contains(entry.name) || (log.isStrict && entry.name == "loop") {
            log.add("the step name \(entry.name) is reserved for expressions; rename the step", line: entry.line)
        } else if log.isStrict, entry.name.hasPrefix("-") {
            log.add("the step name \(entry.name) starts with a minus sign; rename the step", line: entry.line)
        }
    }

    /// The type of a step, which must have exactly one of the keys that name a type.
    private static func kind(of section: DefinitionSection) -> StepKind? {
        let kinds = StepKind.allCases.filter { section[$0.rawValue] != nil }
        if kinds.count == 1 { return kinds[0] }

        let names = (kinds.isEmpty ? StepKind.allCases : kinds).map(\.rawValue).joined(separator: ", ")
        section.report(kinds.isEmpty ? "has no type; add one of \(names)" : "can have only one of \(names)")
        return nil
    }

    private func step(named name: String, kind: StepKind, isFinally: Bool) -> StepDefinition? {
        guard let (work, innerTimeout) = work(kind) else { return nil }
        var step = StepDefinition(name, work)
        step.isFinally = isFinally
        step.after = section.names("after", of: "a step")
        step.condition = section.condition("when")
        step.isOptional = section.flag("optional")
        step.within = section.positiveDuration("within") ?? innerTimeout
        step.catches = catches()
        step.loop = loop()

        if step.isOptional, step.catches.contains(where: { $0.pattern == ErrorType.wildcardPattern }) {
            section.report("has no effect, because catch handles every error; remove one of them", "optional")
        }
        switch work {
        case .task, .process:
            readCallOptions(into: &step)
        case .pause, .until, .first, .fail:
            section.reject("within", "has no effect on this type of step; remove it")
            rejectUndo()
        case .approval, .signal:
            if innerTimeout != nil {
                section.reject("within", "is also set inside \(kind.rawValue); remove one of them")
            }
            rejectUndo()
        }
        return step
    }

    private func rejectUndo() {
        if section["undo"] != nil { section.report("is only for task and process steps; remove it", "undo") }
    }

    /// Reads the options of a step that runs a task or a subprocess.
    private func readCallOptions(into step: inout StepDefinition) {
        step.each = fanOut()
        step.retries = section.integer("retries", in: DefinitionKey.retryCounts) ?? 0
        step.backoff = section.positiveDuration("backoff") ?? step.backoff
        step.noRetry = section.names("no_retry", of: "an error")
        step.isIdempotent = section.flag("idempotent")
        step.undo = section.section("undo", keys: DefinitionKey.task).flatMap(Self.task)

        for pattern in step.noRetry { check(pattern: pattern, in: "no_retry") }
        if step.noRetry.contains(ErrorType.wildcardPattern) {
            section.report("cannot be \"*\"; remove retries instead", "no_retry")
        }
        if section["retries"] == nil {
            for key in ["backoff", "no_retry"] { section.reject(key, "has no effect without retries; add retries") }
        }
        if step.isFinally { section.reject("undo", "would never run, because finally is not compensated; remove it") }
    }

    /// Reads `each` and `at_once`.
    private func fanOut() -> StepDefinition.FanOut? {
        let atOnce = section.integer("at_once", in: DefinitionKey.counts)
        if atOnce != nil, section["each"] == nil { section.report("has no effect without each", "at_once") }
        let limit = DefinitionKey.counts.upperBound
        let expectedType = "a list of at most \(limit) items, as in \"{{input.items}}\""
        let list = section.typedTemplate("each", mustBe: expectedType) { value in
            guard let items = value.arrayValue else { return false }
            return items.count <= limit
        }
        return list.map { StepDefinition.FanOut($0, atOnce: atOnce) }
    }

    private func catches() -> [StepDefinition.Catch] {
        guard let entry = section["catch"] else { return [] }
        guard entry.node.mapping != nil, let map = DefinitionSection(entry.node, "\(section.title).catch", section.log)
        else {
            section.report("must map errors to steps, as in {CardDeclined: invoice, \"*\": page}", "catch")
            return []
        }
        return map.entries.compactMap { entry in
            check(pattern: entry.name, in: "catch")
            return map.name(entry.name).map { StepDefinition.Catch(entry.name, step: $0) }
        }
    }

    /// Logs a problem unless the pattern is `*` or the name of a class, with or without its module.
    private func check(pattern: String, in key: String) {
        let isClass = pattern.split(separator: ".", omittingEmptySubsequences: false).allSatisfy {
            TemplatePath.isKey(String($0))
        }
        guard !isClass, pattern != ErrorType.wildcardPattern else { return }
        section.report("has the invalid error \"\(pattern.prefix(80))\"; write Class, module.Class or \"*\"", key)
    }

    private func loop() -> StepDefinition.Loop? {
        guard let details = section.section("repeat", keys: DefinitionKey.loop) else { return nil }
        for (key, example) in [("until", "\"{{ result.ready }}\""), ("max", "10")] where details[key] == nil {
            details.report("needs the key \(key), for example \(key): \(example)")
        }
        let until = details.condition("until")
        let limit = details.integer("max", in: DefinitionKey.counts)
        // A loop with a problem is still returned, so that `{{loop.round}}` is not reported too.
        return StepDefinition.Loop(
            until: until ?? .expression(.constant(true)),
            limit: limit ?? 1,
            every: details.positiveDuration("every") ?? 0,
            from: details.name("from")
        )
    }
}
