import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// The contents of one worker's reply to `registered`.
struct TaskRegistration {
    static let maxNames = 10_000
    /// Tasks with longer names are left out.
    private static let maxNameBytes = 255

    private(set) var tasks: TaskCatalog.Tasks = [:]
    /// The exception types in each task's `throws`.
    private(set) var expected: [String: [String]] = [:]
    private(set) var acksLate: [String: Bool] = [:]

    /// Reads the descriptions from a Chard worker, or the lines from a Celery worker. Returns nil for any other reply.
    init?(reply: CeleryValue) {
        if let descriptions = reply["tasks"]?.mapValue {
            add(descriptions: descriptions)
        } else if let lines = reply.arrayValue {
            add(lines: lines)
        } else {
            return nil
        }
    }

    private mutating func add(descriptions: CeleryMap) {
        for (name, task) in descriptions.prefix(Self.maxNames) where name.utf8.count <= Self.maxNameBytes {
            let description = task.mapValue.map { TaskDescription(name: name, reply: $0) }
            tasks.updateValue(description, forKey: name)
            expected[name] = task["throws"]?.arrayValue?.compactMap(\.stringValue)
            acksLate[name] = task["options"]?["acks_late"]?.boolValue
        }
    }

    private mutating func add(lines: [CeleryValue]) {
        let parsed = lines.prefix(Self.maxNames).compactMap(\.stringValue).compactMap(RegisteredLine.init)
        for line in parsed where line.name.utf8.count <= Self.maxNameBytes {
            tasks.updateValue(nil, forKey: line.name)
            expected[line.name] = line.classes
            acksLate[line.name] = line.acksLate
        }
    }
}
