import CeleryProtocol
import Yams

/// Reads one step of a definition.
enum StepReader {
    private static let common = ["after", "when", "optional", "undo", "within"]
    private static let taskKeys = ["task", "args", "kwargs", "queue", "priority"]
    private static let retryKeys = ["retries", "backoff"]
    /// What each kind of step takes beside the common keys; the first says the kind.
    private static let kinds = [
        taskKeys + retryKeys + ["each", "at_once"], ["approval"], ["wait"],
        ["process", "version", "input"] + retryKeys,
    ]

    /// Names are parts of templates.
    static func check(_ name: String, _ what: String, _ log: ProblemLog, _ line: Int?, allowsDots: Bool = false) {
        let isSound =
            (1...100).contains(name.utf8.count)
            && name.utf8.allSatisfy {
                (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0) || $0 == 95 || $0 == 45
                    || allowsDots && $0 == 46
            }
        if !isSound { log.add("\(what) must be letters, digits, _ and -, not \"\(name.prefix(100))\"", line: line) }
    }

    static func step(_ entry: DefinitionSection.Entry, _ log: ProblemLog) -> StepDefinition? {
        check(entry.name, "a step's name", log, entry.line)
        if TemplatePath.roots.contains(entry.name) {
            log.add("a step can't be called \(entry.name), which means something in templates", line: entry.line)
        }
        guard let section = DefinitionSection(entry.node, "step \(entry.name)", log) else { return nil }
        let found = kinds.filter { section[$0[0]] != nil }
        guard found.count == 1, let keys = found.first else {
            let names = kinds.map { $0[0] }.joined(separator: ", ")
            section.complain(found.isEmpty ? "does nothing: give it one of \(names)" : "can have only one of \(names)")
            return nil
        }
        section.expect(keys + common)
        guard let (work, within) = work(section, keys[0]) else { return nil }
        var step = StepDefinition(entry.name, work)
        step.after = names(section)
        step.each = section.template("each").map { .init($0, atOnce: section.integer("at_once", in: 1...10_000)) }
        step.condition = condition(section)
        step.isOptional = section.flag("optional")
        step.retries = section.integer("retries", in: 0...1000) ?? 0
        step.backoff = section.span("backoff") ?? step.backoff
        step.within = section.span("within") ?? within
        step.undo = section["undo"].flatMap { DefinitionSection($0.node, "step \(entry.name).undo", log) }.flatMap {
            undo in
            undo.expect(taskKeys)
            return task(undo)
        }
        if step.undo != nil, ["approval", "wait"].contains(keys[0]) {
            section.complain("has nothing to undo: it does nothing", "undo")
        }
        return step
    }

    private static func names(_ section: DefinitionSection) -> [String] {
        guard let entry = section["after"] else { return [] }
        if let name = entry.node.scalar?.string { return [name] }
        let items = entry.node.sequence.map(Array.init)
        let names = (items ?? []).compactMap(\.scalar?.string)
        if names.count != items?.count { section.complain("must be a step or a list of steps", "after") }
        return names
    }

    private static func condition(_ section: DefinitionSection) -> Condition? {
        guard let entry = section["when"] else { return nil }
        guard let text = entry.node.scalar?.string else {
            section.complain("must be a condition in quotes, as in \"{{input.amount}} > 1000\"", "when")
            return nil
        }
        do { return try Condition(text) } catch {
            section.complain("can't be read: \(error)", "when")
            return nil
        }
    }

    /// And how long it may take, where that stands in it.
    private static func work(_ section: DefinitionSection, _ kind: String) -> (StepDefinition.Work, within: Int?)? {
        switch kind {
        case "task":
            guard let task = task(section) else { return nil }
            let atOnce = section.integer("at_once", in: 1...10_000)
            guard section["each"] != nil else {
                if atOnce != nil { section.complain("needs each, the list whose items it is about", "at_once") }
                return (.task(task), nil)
            }
            return (.task(task), nil)
        case "approval":
            guard let node = section["approval"]?.node, case .mapping = node else {
                return (.approval(role: section.text("approval")), nil)
            }
            guard let more = DefinitionSection(node, "\(section.title).approval", section.log) else { return nil }
            more.expect(["role", "within"])
            return (.approval(role: more.text("role")), more.span("within"))
        case "wait": return wait(section)
        default:
            guard let name = section.text("process") else { return nil }
            let text = section.text("version") ?? "*"
            guard let range = VersionRange(text) else {
                section.complain("must be a version or a range such as ^1, ~1.2 or >=1.2 <3, not \(text)", "version")
                return nil
            }
            return (.process(name, range, input: section.template("input") ?? .constant([:])), nil)
        }
    }

    private static func wait(_ section: DefinitionSection) -> (StepDefinition.Work, within: Int?)? {
        guard let node = section["wait"]?.node, case .mapping = node else {
            return section.span("wait").map { (.pause($0), nil) }
        }
        guard let more = DefinitionSection(node, "\(section.title).wait", section.log) else { return nil }
        more.expect(["until", "signal", "within"])
        switch (more.text("signal"), more.template("until")) {
        case (let signal?, nil): return (.signal(signal), more.span("within"))
        case (nil, let time?): return (.until(time), nil)
        default:
            more.complain("must be a time such as 2h, {until: …} or {signal: …}")
            return nil
        }
    }

    private static func task(_ section: DefinitionSection) -> TaskDefinition? {
        guard section["task"] != nil else {
            section.complain("has no task")
            return nil
        }
        guard let name = section.text("task") else { return nil }
        let (args, kwargs) = (section.template("args"), section.template("kwargs"))
        if let node = section["args"]?.node, node.sequence == nil, node.scalar?.string.hasPrefix("{{") != true {
            section.complain("must be a list, as in [\"{{input.order_id}}\"]", "args")
        }
        if let node = section["kwargs"]?.node, node.mapping == nil, node.scalar?.string.hasPrefix("{{") != true {
            section.complain("must be a map, as in {order: \"{{input.order_id}}\"}", "kwargs")
        }
        return TaskDefinition(
            name,
            args: args,
            kwargs: kwargs,
            queue: section.text("queue"),
            priority: section.integer("priority", in: 0...255)
        )
    }
}
