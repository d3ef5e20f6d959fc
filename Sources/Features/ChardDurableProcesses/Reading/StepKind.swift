/// The key that gives a step its type.
enum StepKind: String, CaseIterable {
    case task, approval, wait, process, first, fail

    /// Every key that a step of this type can have.
    var keys: [DefinitionKey] {
        let common: [DefinitionKey] = [.after, .when, .optional, .catch]
        return switch self {
        case .task: DefinitionKey.task + DefinitionKey.call + common + [.repeat]
        case .process: DefinitionKey.subprocess + DefinitionKey.call.map(Self.forSubprocess) + common + [.repeat]
        case .approval: [.approvalStep, .within] + common + [.repeat]
        case .wait: [.waitStep, .within] + common + [.repeat]
        case .first: [.first] + common + [.repeat]
        case .fail: [.fail] + common
        }
    }

    /// Marks `each` and `at_once` as new for subprocesses, because language 1 has them only for tasks.
    private static func forSubprocess(_ key: DefinitionKey) -> DefinitionKey {
        ["each", "at_once"].contains(key.name) ? key.new : key
    }
}
