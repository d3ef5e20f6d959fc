import CeleryProtocol
import OrderedCollections
import Yams

/// Reading what a step does.
extension StepReader {
    /// What a step does, and the timeout that is set inside `approval` or `wait`.
    typealias TimedWork = (work: StepDefinition.Work, within: Int?)

    /// Reads the keys that belong to the step's type. Returns nil if a problem was logged.
    func work(_ kind: StepKind) -> TimedWork? {
        switch kind {
        case .task: Self.task(section).map { (.task($0), nil) }
        case .approval: approval()
        case .wait: wait()
        case .process: subprocess().map { ($0, nil) }
        case .first: first().map { ($0, nil) }
        case .fail: failure().map { ($0, nil) }
        }
    }

    /// Reads the task of a step or of an `undo`.
    static func task(_ section: DefinitionSection) -> TaskDefinition? {
        guard section["task"] != nil else {
            section.report("needs the key task, for example task: shop.refund")
            return nil
        }
        let args = collection("args", "a list, as in [\"{{input.order_id}}\"]", section) { $0.arrayValue != nil }
        let kwargs = collection("kwargs", "a map, as in {order: \"{{input.order_id}}\"}", section) {
            $0.mapValue != nil
        }
        let queue = section.name("queue")
        let priority = section.integer("priority", in: DefinitionKey.priorities)
        return section.name("task").map {
            TaskDefinition($0, args: args, kwargs: kwargs, queue: queue, priority: priority)
        }
    }

    /// Reads `args` or `kwargs`, which must be a list or a map, or a template that can become one.
    private static func collection(
        _ key: String,
        _ expectedType: String,
        _ section: DefinitionSection,
        _ fits: (CeleryValue) -> Bool
    ) -> Template? {
        // Language 1 only required a string to start with a template.
        if !section.log.isStrict, let node = section[key]?.node {
            let emptyCollection: CeleryValue = node.sequence == nil ? [:] : []
            let isValid = node.scalar?.string.hasPrefix("{{") ?? fits(emptyCollection)
            if !isValid { section.report("must be \(expectedType)", key) }
        }
        return section.typedTemplate(key, mustBe: expectedType, fits: fits)
    }

    private func approval() -> TimedWork? {
        guard section["approval"]?.node.mapping != nil else { return (.approval(role: section.name("approval")), nil) }
        guard let details = section.section("approval", keys: DefinitionKey.approval) else { return nil }
        return (.approval(role: details.name("role")), details.positiveDuration("within"))
    }

    private func wait() -> TimedWork? {
        guard section["wait"]?.node.mapping != nil else {
            return section.positiveDuration("wait").map { (.pause($0), nil) }
        }
        guard let details = section.section("wait", keys: DefinitionKey.wait) else { return nil }
        switch (details["signal"], details["until"]) {
        case (.some, nil): return details.name("signal").map { (.signal($0), details.positiveDuration("within")) }
        case (nil, .some):
            details.reject("within", "has no effect on a timer; remove it")
            let time = details.typedTemplate(
                "until",
                mustBe: "a time such as 2026-03-01T08:00:00Z, or seconds since 1970",
                fits: Self.isTime
            )
            return time.map { (.until($0), nil) }
        default:
            details.report("must be a duration such as 2h, or have either until or signal")
            return nil
        }
    }

    /// Whether a value is a date, or plausible as seconds since 1970. A small number is a misplaced duration or year.
    private static func isTime(_ value: CeleryValue) -> Bool {
        if value.instant != nil { return true }
        guard let seconds = value.doubleValue else { return false }
        return (1e8..<1e12).contains(seconds)
    }

    private func failure() -> StepDefinition.Work? {
        let message = section.typedTemplate("fail", mustBe: "a message, as in \"no stock for {{input.id}}\"") {
            $0.stringValue?.isEmpty == false
        }
        return message.map { .fail($0) }
    }

    private func subprocess() -> StepDefinition.Work? {
        let input = section.typedTemplate("input", mustBe: "a map, as in {order: \"{{input.order_id}}\"}") {
            $0.mapValue != nil
        }
        let text = section.name("version") ?? "*"
        guard let range = VersionRange(text) else {
            section.report("must be a version or a range such as ^1, ~1.2 or \">=1.2 <3\", not \(text)", "version")
            return nil
        }
        guard let name = section.name("process") else { return nil }
        if section.log.isStrict {
            Self.check(name, "\(section.title).process", section.log, section["process"]?.line, allowsDots: true)
        }
        return .process(name, range, input: input ?? .constant([:]))
    }

    private func first() -> StepDefinition.Work? {
        let names = section.names("first", of: "a step")
        guard section.log.isStrict, names.count >= 2, Set(names).count == names.count else {
            section.report("must list two or more different steps, as in [approve, late]", "first")
            return nil
        }
        return .first(names)
    }
}
