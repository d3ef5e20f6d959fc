import ChardEngine

protocol SimulatedTask: CeleryTask where Output == Int {
    var call: Scenario.Call { get }
}

/// `key` repeats the call's, as the argument that the rules name.
struct TaskA: SimulatedTask {
    typealias Output = Int
    static let name = Scenario.names[0]
    var key: Int
    var call: Scenario.Call
}

struct TaskB: SimulatedTask {
    typealias Output = Int
    static let name = Scenario.names[1]
    var key: Int
    var call: Scenario.Call
}

extension Scenario.Call {
    var name: String { Scenario.names[kind] }
    var kwargs: CeleryMap { get throws { ["key": .int(key), "call": try CeleryEncoder().encode(self)] } }

    var signature: Signature {
        get throws { Signature(name, kwargs: try kwargs, options: ["task_id": .string(id)]).immutable }
    }
}
