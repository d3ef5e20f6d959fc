import CeleryProtocol
import OrderedCollections

/// The form in which snapshots are stored; what has its first value is left out.
extension ProcessState {
    package var json: CeleryValue {
        var map: CeleryMap = [
            "status": .string(ArtifactMark.add(to: status.rawValue, if: usesArtifacts)), "started": .int(started),
            "input": .map(input),
        ]
        if let inputArtifact { map["input_artifact"] = .string(inputArtifact) }
        if let outputArtifact { map["output_artifact"] = .string(outputArtifact) }
        if let parent { map["parent"] = [.string(parent.process), .int(parent.call)] }
        if isClaimed { map["claimed"] = true }
        if calls > 0 { map["calls"] = .int(calls) }
        if ends > 0 { map["ends"] = .int(ends) }
        if let ended { map["ended"] = .int(ended) }
        if let reason { map["reason"] = .string(reason) }
        if !output.isNull { map["output"] = output }
        if let outcome { map["outcome"] = .string(outcome.rawValue) }
        if !signals.isEmpty { map["signals"] = .map(CeleryMap(uniqueKeysWithValues: signals.map { ($0, .array($1)) })) }
        map["steps"] = .map(CeleryMap(uniqueKeysWithValues: steps.map { ($0, $1.json) }))
        return .map(map)
    }

    /// Nil for what is no state.
    package init?(json: CeleryValue) {
        self.init()
        guard let status = json["status"]?.stringValue.map(ArtifactMark.strip).flatMap(Status.init),
            let steps = json["steps"]?.mapValue
        else { return nil }
        (self.status, started, input) = (status, json["started"]?.intValue ?? 0, json["input"]?.mapValue ?? [:])
        if case .array(let pair) = json["parent"], pair.count == 2, let id = pair[0].stringValue,
            let call = pair[1].intValue
        {
            parent = Parent(process: id, call: call)
        }
        isClaimed = json["claimed"] == true
        (inputArtifact, outputArtifact) = (json["input_artifact"]?.stringValue, json["output_artifact"]?.stringValue)
        (calls, ends, ended) = (json["calls"]?.intValue ?? 0, json["ends"]?.intValue ?? 0, json["ended"]?.intValue)
        (reason, output) = (json["reason"]?.stringValue, json["output"] ?? .null)
        outcome = json["outcome"]?.stringValue.flatMap(Status.init)
        for (name, values) in json["signals"]?.mapValue ?? [:] { signals[name] = values.arrayValue ?? [] }
        self.steps.reserveCapacity(steps.count)
        for (name, step) in steps { self.steps[name] = StepState(json: step) }
    }
}

extension StepState {
    var json: CeleryValue {
        guard !items.isEmpty, case .map(var map) = job.json else { return job.json }
        map["items"] = .array(items.map(\.json))
        return .map(map)
    }

    init(json: CeleryValue) {
        job = JobState(json: json)
        items = json["items"]?.arrayValue?.map(JobState.init(json:)) ?? []
    }
}

extension JobState {
    var json: CeleryValue {
        var map: CeleryMap = ["status": .string(status.rawValue)]
        for (key, number) in [
            ("call", call), ("tries", tries), ("rank", rank), ("undo_call", undoCall), ("undo_tries", undoTries),
        ]
        where number != 0 { map[key] = .int(number) }
        if let began { map["began"] = .int(began) }
        if let ended { map["ended"] = .int(ended) }
        if let due { map["due"] = .int(due) }
        if isDoubtful { map["doubtful"] = true }
        if let error { map["error"] = .string(error) }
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
            default: break
            }
        }
    }
}
