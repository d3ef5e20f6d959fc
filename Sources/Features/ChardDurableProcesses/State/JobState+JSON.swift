import CeleryProtocol
import OrderedCollections

// The stored forms of steps and jobs, which are part of a snapshot. Default values are omitted.

extension KeptValue {
    fileprivate var json: CeleryValue {
        switch self {
        case .value(let value): ["value": value]
        case .artifact(let id): ["artifact": .string(id)]
        }
    }

    fileprivate init(json: CeleryValue) {
        self = json["artifact"]?.stringValue.map(Self.artifact) ?? .value(json["value"] ?? .null)
    }
}

extension StepState {
    var json: CeleryValue {
        guard !items.isEmpty || list != nil || previous != nil, case .map(var map) = job.json else { return job.json }
        if !items.isEmpty { map["items"] = .array(items.map(\.json)) }
        map["list"] = list?.json
        map["previous"] = previous?.json
        return .map(map)
    }

    init(json: CeleryValue) {
        job = JobState(json: json)
        items = ItemStates(json["items"]?.arrayValue?.map(JobState.init(json:)) ?? [])
        list = json["list"].map(KeptValue.init(json:))
        previous = json["previous"].map(KeptValue.init(json:))
    }
}

extension JobState {
    var json: CeleryValue {
        var map: CeleryMap = ["status": .string(status.rawValue)]
        let counters = [
            ("call", call),
            ("tries", tries),
            ("rank", rank),
            ("undo_call", undoCall),
            ("undo_tries", undoTries),
            ("doubts", doubts),
            ("written_off", lastSupersededCall),
        ]
        for (key, number) in counters where number != 0 {
            map[key] = .int(number)
        }
        if let began { map["began"] = .int(began) }
        if let ended { map["ended"] = .int(ended) }
        if let due { map["due"] = .int(due) }
        if isDoubtful { map["doubtful"] = true }
        if isManual { map["manual"] = true }
        if isBypassed { map["bypassed"] = true }
        if isHalfUndone { map["half_undone"] = true }
        if !lapsedUndos.isEmpty { map["lapsed_undos"] = .array(lapsedUndos.map(CeleryValue.int)) }
        if firstCall != call { map["first_call"] = .int(firstCall) }
        if round > 1 { map["round"] = .int(round) }
        if let pins { map["pins"] = .map(pins) }
        if let error { map["error"] = .string(error) }
        if let errorType { map.store(errorType) }
        if !result.isNull { map["result"] = result }
        if let artifact { map["artifact"] = .string(artifact) }
        return .map(map)
    }

    init(json: CeleryValue) {
        self.init()
        for (key, value) in json.mapValue ?? [:] {
            switch key {
            case "status": status = value.stringValue.flatMap(Status.init) ?? .pending
            case "began": began = value.intValue
            case "ended": ended = value.intValue
            case "due": due = value.intValue
            case "doubtful": isDoubtful = value == true
            case "error": error = value.stringValue
            case "result": result = value
            case "artifact": artifact = value.stringValue
            case "call": call = value.intValue ?? 0
            case "tries": tries = value.intValue ?? 0
            case "rank": rank = value.intValue ?? 0
            case "undo_call": undoCall = value.intValue ?? 0
            case "undo_tries": undoTries = value.intValue ?? 0
            case "error_type": errorType = ErrorType(stored: value, bases: json["error_bases"])
            case "manual": isManual = value == true
            case "bypassed": isBypassed = value == true
            case "half_undone": isHalfUndone = value == true
            case "lapsed_undos": lapsedUndos = value.arrayValue?.compactMap(\.intValue) ?? []
            case "round": round = value.intValue ?? 1
            case "pins": pins = value.mapValue
            case "doubts": doubts = value.intValue ?? 0
            case "written_off": lastSupersededCall = value.intValue ?? 0
            default: break
            }
        }
        firstCall = json["first_call"]?.intValue ?? call
    }
}
