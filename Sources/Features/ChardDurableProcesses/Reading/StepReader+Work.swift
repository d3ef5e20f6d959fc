import CeleryProtocol
import OrderedCollections
import Yams

extension StepReader {
    /// What the step does, and the timeout that is set inside `approval` or `wait`.
    func work(_ kind: StepKind) -> (StepDefinition.Work, within: Int?)? {
        switch kind {
        case .task: Self.task(section).map { (.task($0), nil) }
        case .approval: approval()
        case .wait: wait()
        case .process: subprocess().map { ($0, nil) }
        case .first: first().map { ($0, nil) }
        case .fail:
            section.template("fail", mustBe: "a message, as in \"no stock for {{input.id}}\"") {
                $0.stringValue?.isEmpty == false
            }
            .map { (.fail($0), nil) }
        }
    }

    static func task(_ section: DefinitionSection) -> TaskDefinition? {
        guard section["task"] != nil else {
            section.complain("needs the key task, for example task: shop.refund")
            return nil
        }
        let args = collection("args", "a list, as in [\"{{input.order_id}}\"]", section) { $0.arrayValue != nil }
        let kwargs = collection("kwargs", "a map, as in {order: \"{{input.order_id}}\"}", section) {
            $0.mapValue != nil
        }
        let (queue, priority) = (section.name("queue"), section.integer("priority", in: DefinitionKey.priorities))
        return section.name("task").map {
            TaskDefinition($0, args: args, kwargs: kwargs, queue: queue, priority: priority)
        }
    }

    private static func collection(
        _ key: String,
        _ what: String,
        _ section: DefinitionSection,
        _ fits: (CeleryValue) -> Bool
    ) -> Template? {
        // Language 1 only required a string to start with a template.
        if !section.log.isStrict, let node = section[key]?.node,
            !(node.scalar?.string.hasPrefix("{{") ?? fits(node.sequence == nil ? [:] : []))
        {
            section.complain("must be \(what)", key)
        }
        return section.template(key, mustBe: what, fits)
    }

    private func approval() -> (StepDefinition.Work, within: Int?)? {
        guard section["approval"]?.node.mapping != nil else { return (.approval(role: section.name("approval")), nil) }
        return section.section("approval", keys: DefinitionKey.approval).map {
            (.approval(role: $0.name("role")), $0.span("within"))
        }
    }

    private func wait() -> (StepDefinition.Work, within: Int?)? {
        guard section["wait"]?.node.mapping != nil else { return section.span("wait").map { (.pause($0), nil) } }
        guard let more = section.section("wait", keys: DefinitionKey.wait) else { return nil }
        switch (more["signal"], more["until"]) {
        case (.some, nil): return more.name("signal").map { (.signal($0), more.span("within")) }
        case (nil, .some):
            more.reject("within", "has no effect on a timer; remove it")
            // A small number is a duration or a year that was put in the wrong place.
            let time = more.template("until", mustBe: "a time such as 2026-03-01T08:00:00Z, or seconds since 1970") {
                $0.instant != nil || $0.doubleValue.map { (1e8..<1e12).contains($0) } == true
            }
            return time.map { (.until($0), nil) }
        default:
            more.complain("must be a duration such as 2h, or have either until or signal")
            return nil
        }
    }

    private func subprocess() -> StepDefinition.Work? {
        let input = section.template("input", mustBe: "a map, as in {order: \"{{input.order_id}}\"}") {
            $0.mapValue != nil
        }
        let text = section.name("version") ?? "*"
        guard let range = VersionRange(text) else {
            section.complain("must be a version or a range such as ^1, ~1.2 or \">=1.2 <3\", not \(text)", "version")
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
            section.complain("must list two or more different steps, as in [approve, late]", "first")
            return nil
        }
        return .first(names)
    }
}
