import CeleryProtocol
import OrderedCollections

/// What really happens in a fleet of Celery workers with one queue, second by second.
struct TrueFleet {
    struct Task {
        var id: String
        var password: String?
        var seconds: Int
        var fails: Bool
        /// One of Celery's states, or LOST.
        var state = "PENDING"
        var changed: Double
        var worker: String?

        var kwargs: String { password.map { "{'password': '\($0)'}" } ?? "{}" }
    }

    var random: SeededNumbers
    private(set) var tasks: [Task] = []
    private(set) var workers = ["w0", "w1", "w2"]
    private var pids: [String: Int] = [:]
    private var events: [CeleryMap] = []
    private var (replacements, now) = (2, 0.0)

    init(seed: UInt64) { random = SeededNumbers(state: seed) }

    var ready: Int { tasks.count { $0.state == "PENDING" } }
    var unacknowledged: Int { tasks.count { $0.state == "RECEIVED" } }

    private func indices(_ state: String, on worker: String?) -> [Int] {
        tasks.indices.filter { tasks[$0].state == state && tasks[$0].worker == worker }
    }

    private mutating func send(_ type: String, from host: String, _ fields: CeleryMap) {
        let time = now + Double(events.count) / 1000
        events.append(
            fields.merging(["type": .string(type), "hostname": .string(host), "timestamp": .double(time)]) { $1 }
        )
    }

    private mutating func change(_ index: Int, to state: String, _ subject: String, _ fields: CeleryMap = [:]) {
        tasks[index].state = state
        tasks[index].changed = now
        var fields = fields
        fields["uuid"] = .string(tasks[index].id)
        if ["sent", "received"].contains(subject) {
            fields["name"] = "gate.enrol"
            fields["args"] = "()"
            fields["kwargs"] = .string(tasks[index].kwargs)
        }
        send("task-\(subject)", from: tasks[index].worker ?? "sender", fields)
    }

    /// - Returns: The events of this second.
    mutating func step(now: Double, isCalm: Bool) -> [CeleryMap] {
        self.now = now
        events = []
        for _ in 0..<(isCalm ? 0 : random.chance(0.02) ? 15 : random.chance(0.4) ? 1 : 0) {
            let password = random.chance(0.4) ? "SECRET\(tasks.count)" : nil
            let seconds = random.chance(0.015) ? 9999 : Int.random(in: 1...9, using: &random)
            tasks.append(
                Task(
                    id: "t\(tasks.count)",
                    password: password,
                    seconds: seconds,
                    fails: random.chance(0.3),
                    changed: now
                )
            )
            change(tasks.count - 1, to: "PENDING", "sent", ["queue": "celery"])
        }
        if !isCalm, random.chance(0.02) { replaceWorker() }
        for worker in workers { work(worker) }
        return events
    }

    /// It is killed, and every other one comes back under its name. Its running tasks were acknowledged early.
    private mutating func replaceWorker() {
        let worker = workers.removeFirst()
        for index in indices("STARTED", on: worker) {
            tasks[index].state = "LOST"
            tasks[index].changed = now
        }
        for index in indices("RECEIVED", on: worker) {
            tasks[index].state = "PENDING"
            tasks[index].worker = nil
            tasks[index].changed = now
        }
        replacements += 1
        let name = replacements % 2 == 0 ? worker : "w\(replacements)"
        workers.append(name)
        pids[name] = replacements
        send("worker-online", from: name, ["freq": 2, "active": 0, "pid": .int(replacements)])
    }

    private mutating func work(_ worker: String) {
        for index in indices("STARTED", on: worker) where now - tasks[index].changed >= Double(tasks[index].seconds) {
            let said = tasks[index].password ?? "nothing"
            if tasks[index].fails {
                let traceback = "Traceback (most recent call last):\n  File \"a.py\"\nValueError: \(said)"
                change(
                    index,
                    to: "FAILURE",
                    "failed",
                    ["exception": .string("ValueError('\(said)')"), "traceback": .string(traceback)]
                )
            } else {
                change(index, to: "SUCCESS", "succeeded", ["result": .string("'\(said)'")])
            }
        }
        for index in indices("PENDING", on: nil).prefix(2 - indices("RECEIVED", on: worker).count) {
            tasks[index].worker = worker
            change(index, to: "RECEIVED", "received")
        }
        for index in indices("RECEIVED", on: worker).prefix(3 - indices("STARTED", on: worker).count) {
            change(index, to: "STARTED", "started")
        }
        guard Int(now) % 2 == 0 else { return }
        let active = indices("STARTED", on: worker).count
        send("worker-heartbeat", from: worker, ["freq": 2, "active": .int(active), "pid": .int(pids[worker] ?? 0)])
    }

    /// As Celery's workers reply to `inspect`.
    func replies(to command: String, from names: [String]) -> CeleryMap {
        var replies: CeleryMap = [:]
        for worker in workers where names.contains(worker) {
            replies[worker] = ["prefetch_count": 2]
            guard command != "stats" else { continue }
            let state = ["active": "STARTED", "reserved": "RECEIVED"][command] ?? ""
            replies[worker] = .array(
                indices(state, on: worker).map { index in
                    let task = tasks[index]
                    let kwargs: CeleryValue = task.password.map { ["password": .string($0)] } ?? [:]
                    return [
                        "id": .string(task.id), "name": "gate.enrol", "args": command == "active" ? "()" : [],
                        "kwargs": command == "active" ? .string(task.kwargs) : kwargs,
                        "time_start": command == "active" ? .double(task.changed) : .null,
                        "delivery_info": ["routing_key": "celery"],
                    ]
                }
            )
        }
        return replies
    }
}
