import CeleryProtocol
import OrderedCollections
import Yams

/// Reads the cases of a test file. Problems go to the file's log.
struct TestCaseReader {
    private let definition: ProcessDefinition
    private let library: [ProcessDefinition]
    private let targets: TestTargets
    private let log: ProblemLog
    /// The input and the stubs that all cases of the file share.
    private let input: CeleryMap
    private var stubs: [String: Stub] = [:]

    init(_ root: DefinitionSection, _ definition: ProcessDefinition, _ library: [ProcessDefinition]) {
        self.definition = definition
        self.library = library
        log = root.log
        targets = TestTargets(definition, library)
        input = root.literalMap("input") ?? [:]
        stubs = stubs(in: root)
    }

    /// Reads one entry of `cases`.
    func read(_ entry: DefinitionSection.Entry) -> ProcessTestCase? {
        guard let section = DefinitionSection(entry.node, "case", log) else { return nil }
        section.expect(["input", "id", "project", "now", "stubs", "events", "expect"])

        var test = ProcessTestCase(name: entry.name, file: log.file, definition: definition, library: library)
        test.line = entry.line
        test.id = section.text("id") ?? test.id
        test.project = section.text("project")
        do {
            let ownInput = section.literalMap("input") ?? [:]
            test.input = try definition.checked(input.merging(ownInput) { _, own in own })
        } catch {
            log.add("\(error)", line: section["input"]?.line ?? entry.line)
        }
        if let text = section.text("now") {
            if let time = Timestamp(iso: text) {
                test.start = Int(time.microsecondsSince1970 / 1000)
            } else {
                section.report("must be a time such as 2030-01-01T09:00:00Z, not \(text)", "now")
            }
        }

        test.stubs = stubs.merging(stubs(in: section)) { _, own in own }
        for node in section.items("events") {
            if let event = event(node, after: test.events.last?.time ?? 0) { test.events.append(event) }
        }
        if let expected = section.map("expect", titled: "expect") { test.expectation = Expectation(expected, targets) }
        return test
    }

    // MARK: Stubs

    private func stubs(in owner: DefinitionSection) -> [String: Stub] {
        guard let section = owner.map("stubs", titled: "stubs") else { return [:] }
        var stubs: [String: Stub] = [:]
        for entry in section.entries {
            if let problem = targets.problem(withStub: entry.name) { log.add("stub \(problem)", line: entry.line) }
            let nodes = section.items(entry.name)
            if nodes.isEmpty { log.add("stub \(entry.name) must have at least one reply", line: entry.line) }
            let replies = nodes.compactMap { reply($0, title: "stub \(entry.name)") }
            if !replies.isEmpty { stubs[entry.name] = Stub(replies: replies) }
        }
        return stubs
    }

    /// The key that gives a stub's reply its type.
    private enum ReplyKind: String, CaseIterable {
        case result, error, never
    }

    private func reply(_ node: Node, title: String) -> Stub.Reply? {
        guard case .mapping = node, let section = DefinitionSection(node, title, log) else {
            log.add("\(title) must be a map such as {result: 7} or {error: declined}", line: node.mark?.line)
            return nil
        }
        section.expect(["result", "error", "type", "in_doubt", "never", "takes"])
        var reply = Stub.Reply(takes: section.duration("takes") ?? 0)
        let kind = section.choice(of: ReplyKind.allCases.map(\.rawValue)).flatMap(ReplyKind.init) ?? .result
        for key in ["type", "in_doubt"] where kind != .error && section[key] != nil {
            section.report("requires error", key)
        }

        switch kind {
        case .error:
            let type = ErrorType(ofTask: section.names("type", of: "an exception's class"))
            reply.outcome = .error(section.text("error") ?? "", type: type, inDoubt: section.flag("in_doubt"))
        case .never:
            // This reports a reply that has both keys.
            _ = section.choice(of: ["never", "takes"])
            if section.flag("never") { reply.outcome = .never }
        case .result:
            reply.outcome = .result(section.literal("result") ?? .null)
        }
        return reply
    }

    // MARK: Events

    /// The key that gives an event its type.
    private enum EventKind: String, CaseIterable {
        case signal, approve, reject, cancel, retry, skip, resolve, undo

        /// The further keys that an event of this type can have.
        var keys: [String] {
            switch self {
            case .signal: ["value", "id"]
            case .approve, .reject: ["by", "comment"]
            case .cancel, .skip, .undo: ["by"]
            case .retry: ["input", "by"]
            case .resolve: ["value", "by"]
            }
        }

        /// The steps or signals that such an event can name, or nil if its value is free text.
        func validNames(in steps: [StepDefinition]) -> [String]? {
            switch self {
            case .cancel: nil
            case .signal: steps.filter(\.isSignal).compactMap(\.target)
            case .approve, .reject: steps.filter(\.isApproval).map(\.name)
            case .retry: steps.map(\.name) + ["all"]
            case .skip, .resolve, .undo: steps.map(\.name)
            }
        }
    }

    /// Reads one item of `events`. `previous` is the time of the event before it, which is also its default time.
    private func event(_ node: Node, after previous: Int) -> ProcessTestCase.Event? {
        guard let section = DefinitionSection(node, "event", log) else { return nil }
        let kindKeys = EventKind.allCases.map(\.rawValue)
        guard let kind = section.choice(of: kindKeys).flatMap(EventKind.init) else {
            section.report("needs one of the keys \(kindKeys.joined(separator: ", "))")
            return nil
        }
        section.expect([kind.rawValue, "at", "in"] + kind.keys)

        let time = section.duration("at") ?? previous
        if time < previous { section.report("is earlier than the previous event; list events in order", "at") }

        let subprocess = section.text("in")
        let owners = subprocess.map { name in targets.definitions.filter { $0.name == name } } ?? [definition]
        guard !owners.isEmpty else {
            section.report("names no subprocess whose definition is available", "in")
            return nil
        }
        guard let command = command(kind, in: section, steps: owners.flatMap(\.steps)) else { return nil }
        return ProcessTestCase.Event(time: time, command: command, subprocess: subprocess, line: section.line)
    }

    private func command(
        _ kind: EventKind,
        in section: DefinitionSection,
        steps: [StepDefinition]
    ) -> ProcessCommand? {
        guard let name = section.text(kind.rawValue) else { return nil }
        let actor = section.text("by") ?? "test"
        let value = section.literal("value") ?? .null
        if let validNames = kind.validNames(in: steps), !validNames.contains(name) {
            let hint =
                validNames.isEmpty ? "the process has no such step" : "use one of \(validNames.joined(separator: ", "))"
            section.report("\(name) matches nothing; \(hint)", kind.rawValue)
            return nil
        }

        switch kind {
        case .signal: return .signal(name, value, id: section.text("id"))
        case .approve: return .approve(step: name, by: actor, comment: section.text("comment"))
        case .reject: return .reject(step: name, by: actor, comment: section.text("comment"))
        case .cancel: return .cancel(by: actor, reason: name)
        case .retry:
            // `all` is not the name of a step, and so retries everything that has failed.
            let step = steps.first { $0.name == name }?.name
            return .retry(step: step, input: section.literalMap("input"), by: actor)
        case .skip: return .skip(step: name, by: actor)
        case .resolve: return .resolve(step: name, value, by: actor)
        case .undo: return .compensate(step: name, by: actor)
        }
    }
}
