import ChardHistory
import ChardMonitorModel
import Foundation

/// A search for tasks as the address carries it: `/tasks?state=FAILURE&name=images.*&since=1h`.
struct TaskSearch: Sendable {
    /// Every column that can be shown; `default` says which are when nobody chose.
    enum Column: String, CaseIterable, Sendable {
        case name, id, state, received, started, ended, runtime, waited, worker, queue, tenant, args, kwargs, result,
            exception, retries, client, root, parent, eta, routingKey

        /// Unless somebody chooses: what tells most of tasks in that state.
        static func usual(for phase: TaskPhase?) -> [Column] {
            switch phase {
            case .failed: [.name, .id, .exception, .args, .ended, .worker, .queue]
            case .retrying: [.name, .id, .state, .exception, .args, .retries, .queue]
            case .succeeded: [.name, .id, .args, .result, .ended, .runtime, .worker]
            case .running, .lost: [.name, .id, .args, .started, .worker, .queue]
            case .scheduled, .queued, .paused, .waiting: [.name, .id, .state, .args, .received, .queue]
            default: [.name, .id, .state, .args, .received, .runtime, .worker, .queue]
            }
        }

        var title: String {
            switch self {
            case .name: "Task"
            case .id: "ID"
            case .runtime: "Run time"
            case .args: "Arguments"
            case .kwargs: "Kwargs"
            case .eta: "ETA"
            case .routingKey: "Routing key"
            default: rawValue.prefix(1).uppercased() + rawValue.dropFirst()
            }
        }

        var order: TaskFilter.Order? {
            switch self {
            case .name: .name
            case .state: .state
            case .received: .received
            case .started: .started
            case .runtime: .runtime
            case .worker: .worker
            case .ended: .timestamp
            default: nil
            }
        }

        var isNumber: Bool { [.runtime, .waited, .retries].contains(self) }
    }

    static let states = ["PENDING", "RECEIVED", "STARTED", "SUCCESS", "FAILURE", "RETRY", "REVOKED", "REJECTED"]
    /// How long a field may be.
    private static let longest = 1000

    /// As the address names them: phases in lower case, and Celery's states in upper case.
    var states: [String]
    var fields: [String: String] = [:]
    var columns: [Column]
    /// Whether the address names the columns.
    private let hasColumns: Bool
    var order: TaskFilter.Order
    var isDescending: Bool
    /// Where the pages before this one and this one begin; empty on the first.
    var trail: [String]

    private static let texts = [
        "q", "name", "id", "worker", "queue", "tenant", "root", "exception", "log", "since", "from", "to",
        "runtime",
    ]

    /// The parameters of an address that `init` reads.
    static let parameters = texts + ["text", "state", "zone", "cols", "order", "dir", "at"]

    init(_ value: (String) -> [String]) {
        let named = value("state").flatMap { $0.split(separator: ",") }.prefix(20).map { word in
            let word = word.prefix(64).trimmingCharacters(in: .whitespaces).uppercased()
            return Self.states.contains(word) ? word : Self.phase(named: word)?.rawValue ?? word
        }
        states = Set(named).filter { !$0.isEmpty }.sorted()
        let only = states.count == 1 ? Self.phase(named: states[0]) ?? TaskPhase(state: states[0]) : nil
        for key in Self.texts {
            // The API calls the search `text`.
            let given = (key == "q" ? [key, "text"] : [key]).compactMap { value($0).last }
            let text = given.joined(separator: " ").trimmingCharacters(in: .whitespaces)
            guard !text.isEmpty else { continue }
            fields[key] = String(text.prefix(Self.longest))
        }
        // A form names the reader's zone; an address that is kept and shared means the same everywhere.
        if let zone = value("zone").last.flatMap({ ViewerTimeZone($0) }), !zone.isUTC {
            for key in ["from", "to"] {
                guard let text = fields[key], Double(text) == nil, let moment = zone.moment(text) else { continue }
                fields[key] = String(Format.time(moment).iso.prefix(19)) + "Z"
            }
        }
        let chosen = value("cols").compactMap(Column.init(rawValue:))
        hasColumns = !chosen.isEmpty
        columns = chosen.isEmpty ? Column.usual(for: only) : Column.allCases.filter(chosen.contains)
        order = value("order").last.flatMap(TaskFilter.Order.init(rawValue:)) ?? .received
        isDescending = value("dir").last != "asc"
        trail = value("at").filter { $0.utf8.count <= 2000 }.suffix(40)
    }

    init(_ request: PageRequest) { self.init { request.values($0) } }

    /// - Parameter query: `state=FAILURE&name=…`, as `self.fields` gives it.
    init(query: String) {
        let items = URLComponents(string: "?" + query)?.queryItems ?? []
        self.init { key in items.filter { $0.name == key }.compactMap(\.value) }
    }

    private static func phase(named word: String) -> TaskPhase? {
        TaskPhase(rawValue: word.lowercased()).flatMap { $0 == .other ? nil : $0 }
    }

    /// The phase that is asked for, if it is the only state.
    var phase: TaskPhase? {
        guard states.count == 1 else { return nil }
        let usual = TaskPhase(state: states[0])
        return usual.isFinal ? usual : Self.phase(named: states[0])
    }

    /// States that neither Celery nor the pages know. Only tasks with custom events can have them.
    var unknownStates: [String] { states.filter { !Self.states.contains($0) && Self.phase(named: $0) == nil } }

    /// The fields as the form shows them: times by the reader's clock.
    var formFields: [String: String] {
        var fields = fields
        for key in ["from", "to"] {
            if let moment = fields[key].flatMap({ ViewerTimeZone.utc.moment($0) }) { fields[key] = Format.field(moment) }
        }
        return fields
    }

    /// What to ask the history, together with `phase`.
    ///
    /// - Parameters:
    ///   - now: Seconds since 1970.
    ///   - signatures: See `Monitor.signatures`.
    func filter(
        now: Double,
        redaction: Redaction = .nothing,
        signatures: @autoclosure () -> [String: [String]] = [:]
    ) throws(PageError) -> TaskFilter {
        var filter = TaskFilter()
        for state in phase == nil ? states : [] {
            let phase = Self.phase(named: state)
            guard phase?.isFinal != false else { throw .badRequest("\(state) cannot be combined with other states.") }
            filter.states.formUnion(phase?.states ?? [state])
        }
        try filter.search(for: fields["q"], redaction: redaction, signatures: signatures())
        (filter.name, filter.id) = (fields["name"], fields["id"])
        (filter.worker, filter.queue) = (fields["worker"], fields["queue"])
        (filter.tenant, filter.root) = (fields["tenant"], fields["root"])
        if let span = fields["since"].flatMap(TimeRange.init(rawValue:)) { filter.from = now - span.length }
        if let text = fields["from"] { filter.from = try Self.moment(text, "from") }
        if let text = fields["to"] { filter.to = try Self.moment(text, "to") }
        if let text = fields["runtime"] {
            guard let seconds = Double(text), seconds.isFinite, seconds >= 0 else {
                throw .badRequest("The minimum run time must be a number of seconds, not \(text).")
            }
            filter.minimalRuntime = seconds
        }
        filter.log = fields["log"]
        if let exception = fields["exception"] {
            filter.exception = exception
            if states.isEmpty { filter.states = ["FAILURE"] }
        }
        (filter.order, filter.isDescending) = (order, isDescending)
        return filter
    }

    private static func moment(_ text: String, _ name: String) throws(PageError) -> Double {
        if let moment = ViewerTimeZone.utc.moment(text) { return moment }
        throw .badRequest("\(name) must be a time such as 2026-11-21T20:00, not \(text).")
    }

    /// The address's fields, for links; what is as usual is left out.
    func pairs(states: [String]? = nil, trail: [String] = []) -> [(key: String, value: String)] {
        var pairs = (states ?? self.states).map { (key: "state", value: $0) }
        for key in Self.texts { if let value = fields[key] { pairs.append((key, value)) } }
        if hasColumns { pairs += columns.map { ("cols", $0.rawValue) } }
        if order != .received { pairs.append(("order", order.rawValue)) }
        if !isDescending { pairs.append(("dir", "asc")) }
        return pairs + trail.map { ("at", $0) }
    }

    /// A link to the same with something changed; never empty, since an empty one would keep the old query.
    func link(states: [String]? = nil, trail: [String] = []) -> String {
        let pairs = pairs(states: states, trail: trail)
        return pairs.isEmpty ? "?" : Format.query(pairs)
    }

    func sorted(by order: TaskFilter.Order) -> String {
        var other = self
        other.isDescending = order == self.order ? !isDescending : ![.name, .state, .worker].contains(order)
        other.order = order
        return other.link()
    }

    /// Whether anything but columns and order was asked for.
    var isSearch: Bool { !states.isEmpty || !fields.isEmpty }
}
