import CeleryProtocol
import Yams

/// Reads one step of a definition.
struct StepReader {
    let section: DefinitionSection

    /// Checks the name of a step or a process.
    static func check(_ name: String, _ what: String, _ log: ProblemLog, _ line: Int?, allowsDots: Bool = false) {
        let isValid =
            (1...100).contains(name.utf8.count)
            && name.unicodeScalars.allSatisfy {
                $0.isASCII && TemplatePath.isKeyCharacter($0) || allowsDots && $0 == "."
            }
        guard !isValid else { return }
        let signs = allowsDots ? "'.', '_' or '-'" : "'_' or '-'"
        log.add("\(what) must be 1 to 100 letters, digits, \(signs), not \"\(name.prefix(100))\"", line: line)
    }

    static func step(_ entry: DefinitionSection.Entry, isFinally: Bool, _ log: ProblemLog) -> StepDefinition? {
        check(entry.name, "a step name", log, entry.line)
        if TemplatePath.roots.contains(entry.name) || log.isStrict && entry.name == "loop" {
            log.add("the step name \(entry.name) is reserved for expressions; rename the step", line: entry.line)
        } else if log.isStrict, entry.name.hasPrefix("-") {
            log.add("the step name \(entry.name) starts with a minus sign; rename the step", line: entry.line)
        }
        guard let section = DefinitionSection(entry.node, "step \(entry.name)", log) else { return nil }
        let found = StepKind.allCases.filter { section[$0.rawValue] != nil }
        guard found.count == 1, let kind = found.first else {
            let names = (found.isEmpty ? StepKind.allCases : found).map(\.rawValue).joined(separator: ", ")
            section.complain(found.isEmpty ? "has no type; add one of \(names)" : "can have only one of \(names)")
            return nil
        }
        // Misplaced `undo` and `within` are reported with a reason instead of as unknown keys.
        let explained = [DefinitionKey.undo, .within].filter { key in
            section[key.name] != nil && !kind.keys.contains { $0.name == key.name }
        }
        section.expect(keys: kind.keys + explained)
        return StepReader(section: section).step(entry.name, kind, isFinally: isFinally)
    }

    private func step(_ name: String, _ kind: StepKind, isFinally: Bool) -> StepDefinition? {
        guard let (work, within) = work(kind) else { return nil }
        var step = StepDefinition(name, work)
        step.isFinally = isFinally
        step.after = section.names("after", of: "a step")
        step.condition = section.condition("when")
        step.isOptional = section.flag("optional")
        step.within = section.span("within") ?? within
        step.catches = catches()
        step.loop = loop()
        if step.isOptional, step.catches.contains(where: { $0.pattern == "*" }) {
            section.complain("has no effect, because catch handles every error; remove one of them", "optional")
        }
        switch work {
        case .pause, .until, .first, .fail:
            section.reject("within", "has no effect on this type of step; remove it")
        case .approval, .signal:
            if within != nil { section.reject("within", "is also set inside \(kind.rawValue); remove one of them") }
        case .task, .process:
            readCallOptions(into: &step)
            return step
        }
        if section["undo"] != nil { section.complain("is only for task and process steps; remove it", "undo") }
        return step
    }

    /// The options of steps that run a task or a subprocess.
    private func readCallOptions(into step: inout StepDefinition) {
        step.each = fanOut()
        step.retries = section.integer("retries", in: DefinitionKey.retryCounts) ?? 0
        step.backoff = section.span("backoff") ?? step.backoff
        step.noRetry = section.names("no_retry", of: "an error")
        step.isIdempotent = section.flag("idempotent")
        step.undo = section.section("undo", keys: DefinitionKey.task).flatMap(Self.task)
        for pattern in step.noRetry { check(pattern: pattern, in: "no_retry") }
        if step.noRetry.contains("*") { section.complain("cannot be \"*\"; remove retries instead", "no_retry") }
        if section["retries"] == nil {
            for key in ["backoff", "no_retry"] { section.reject(key, "has no effect without retries; add retries") }
        }
        if step.isFinally { section.reject("undo", "would never run, because finally is not compensated; remove it") }
    }

    private func fanOut() -> StepDefinition.FanOut? {
        let atOnce = section.integer("at_once", in: DefinitionKey.counts)
        if atOnce != nil, section["each"] == nil { section.complain("has no effect without each", "at_once") }
        let limit = DefinitionKey.counts.upperBound
        let list = section.template("each", mustBe: "a list of at most \(limit) items, as in \"{{input.items}}\"") {
            $0.arrayValue.map { $0.count <= limit } ?? false
        }
        return list.map { StepDefinition.FanOut($0, atOnce: atOnce) }
    }

    private func catches() -> [StepDefinition.Catch] {
        guard let entry = section["catch"] else { return [] }
        guard entry.node.mapping != nil, let map = DefinitionSection(entry.node, "\(section.title).catch", section.log)
        else {
            section.complain("must map errors to steps, as in {CardDeclined: invoice, \"*\": page}", "catch")
            return []
        }
        return map.entries.compactMap { entry in
            check(pattern: entry.name, in: "catch")
            return map.name(entry.name).map { StepDefinition.Catch(entry.name, step: $0) }
        }
    }

    private func check(pattern: String, in key: String) {
        let isClass = pattern.split(separator: ".", omittingEmptySubsequences: false).allSatisfy {
            TemplatePath.isKey(String($0))
        }
        guard !isClass, pattern != "*" else { return }
        section.complain("has the invalid error \"\(pattern.prefix(80))\"; write Class, module.Class or \"*\"", key)
    }

    private func loop() -> StepDefinition.Loop? {
        guard let more = section.section("repeat", keys: DefinitionKey.loop) else { return nil }
        for (key, example) in [("until", "\"{{ result.ready }}\""), ("max", "10")] where more[key] == nil {
            more.complain("needs the key \(key), for example \(key): \(example)")
        }
        let (until, limit) = (more.condition("until"), more.integer("max", in: DefinitionKey.counts))
        // A loop with a problem is still returned, so that `{{loop.round}}` is not reported too.
        return StepDefinition.Loop(
            until: until ?? .expression(.constant(true)),
            limit: limit ?? 1,
            every: more.span("every") ?? 0,
            from: more.name("from")
        )
    }
}
