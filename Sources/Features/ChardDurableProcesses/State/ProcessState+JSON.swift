import CeleryProtocol
import OrderedCollections

/// The stored form of snapshots. Default values are omitted.
extension ProcessState {
    package var json: CeleryValue {
        var map: CeleryMap = [
            "status": .string(ArtifactMark.add(to: status.rawValue, if: usesArtifacts)),
            "started": .int(started),
            "input": .map(input),
        ]
        if let inputArtifact { map["input_artifact"] = .string(inputArtifact) }
        if let outputArtifact { map["output_artifact"] = .string(outputArtifact) }
        if let parent { map["parent"] = [.string(parent.process), .int(parent.call)] }
        if depth > 1 { map["depth"] = .int(depth) }
        if isClaimed { map["claimed"] = true }
        if calls > 0 { map["calls"] = .int(calls) }
        if ends > 0 { map["ends"] = .int(ends) }
        if let ended { map["ended"] = .int(ended) }
        if let reason { map["reason"] = .string(reason) }
        if !output.isNull { map["output"] = output }
        if let outcome { map["outcome"] = .string(outcome.rawValue) }
        if !signals.isEmpty {
            map["signals"] = .map(CeleryMap(uniqueKeysWithValues: signals.map { ($0.key, .array($0.value)) }))
        }
        if let errorType { map.store(errorType) }
        if let ending { map["ending"] = .string(ending.rawValue) }
        if let reopenedFrom { map["reopened_from"] = .string(reopenedFrom.rawValue) }
        if let deadline { map["deadline"] = .int(deadline) }
        if let cause { map["cause"] = .string(cause) }
        if !signalIDs.isEmpty { map["signal_ids"] = .array(signalIDs.map(CeleryValue.string)) }
        if !earlierClaims.isEmpty { map["claims"] = .array(earlierClaims.map(CeleryValue.int)) }
        if formers.count > 0 { map["formers"] = .array(formerRows) }
        if !unsettled.isEmpty { map["unsettled"] = .array(unsettledRows) }
        map["steps"] = .map(CeleryMap(uniqueKeysWithValues: steps.map { ($0.key, $0.value.json) }))
        return .map(map)
    }

    /// Each former job as `[number, job, fate, state]`.
    private var formerRows: [CeleryValue] {
        zip(formers.all, formers.values).map { key, former in
            [.int(key.former ?? 0), former.job.json, .string(former.fate.rawValue), former.state.json]
        }
    }

    /// Each unsettled attempt as `[call, job, isInDoubt, pins, firstCall]`.
    private var unsettledRows: [CeleryValue] {
        unsettled.all.map { call, attempt in
            let pins = attempt.pins.map(CeleryValue.map) ?? .null
            return [.int(call), attempt.job.json, .bool(attempt.isInDoubt), pins, .int(attempt.firstCall)]
        }
    }

    /// Reads a snapshot. Returns nil if the value is not one.
    package init?(json: CeleryValue) {
        self.init()
        guard let status = json["status"]?.stringValue.map(ArtifactMark.strip).flatMap(Status.init),
            let steps = json["steps"]?.mapValue
        else { return nil }

        self.status = status
        started = json["started"]?.intValue ?? 0
        input = json["input"]?.mapValue ?? [:]
        if case .array(let pair) = json["parent"], pair.count == 2, let id = pair[0].stringValue,
            let call = pair[1].intValue
        {
            parent = Parent(process: id, call: call, depth: json["depth"]?.intValue ?? 1)
        }
        isClaimed = json["claimed"] == true
        inputArtifact = json["input_artifact"]?.stringValue
        outputArtifact = json["output_artifact"]?.stringValue
        calls = json["calls"]?.intValue ?? 0
        ends = json["ends"]?.intValue ?? 0
        ended = json["ended"]?.intValue
        reason = json["reason"]?.stringValue
        output = json["output"] ?? .null
        outcome = json["outcome"]?.stringValue.flatMap(Status.init)
        for (name, values) in json["signals"]?.mapValue ?? [:] { signals[name] = values.arrayValue ?? [] }
        self.steps.reserveCapacity(steps.count)
        for (name, step) in steps { self.steps[name] = StepState(json: step) }
        errorType = ErrorType(stored: json["error_type"], bases: json["error_bases"])
        cause = json["cause"]?.stringValue
        ending = json["ending"]?.stringValue.flatMap(Status.init)
        deadline = json["deadline"]?.intValue
        reopenedFrom = json["reopened_from"]?.stringValue.flatMap(Status.init)
        signalIDs = json["signal_ids"]?.arrayValue?.compactMap(\.stringValue) ?? []
        earlierClaims = json["claims"]?.arrayValue?.compactMap(\.intValue) ?? []
        guard read(formerRows: json["formers"]?.arrayValue ?? []),
            read(unsettledRows: json["unsettled"]?.arrayValue ?? [])
        else { return nil }
    }

    /// Adds the former jobs, and returns whether their rows are valid.
    private mutating func read(formerRows rows: [CeleryValue]) -> Bool {
        for case .array(let row) in rows where row.count == 4 {
            guard let number = row[0].intValue, let fate = row[2].stringValue.flatMap(FormerJob.Fate.init) else {
                return false
            }
            formers[number] = FormerJob(job: Job(json: row[1]), state: JobState(json: row[3]), fate: fate)
        }
        return true
    }

    /// Adds the unsettled attempts, and returns whether their rows are valid.
    private mutating func read(unsettledRows rows: [CeleryValue]) -> Bool {
        for case .array(let row) in rows where row.count == 5 {
            guard let call = row[0].intValue else { return false }
            unsettled[call] = UnsettledCall(
                job: Job(json: row[1]),
                isInDoubt: row[2] == true,
                firstCall: row[4].intValue ?? call,
                pins: row[3].mapValue
            )
        }
        return true
    }
}

extension CeleryMap {
    /// Adds the keys under which a process or a job stores the type of its error.
    fileprivate mutating func store(_ type: ErrorType) {
        self["error_type"] = .string(type.name)
        self["error_bases"] = type.storedBases
    }
}

extension Job {
    fileprivate var json: CeleryValue { [.string(step), item.map(CeleryValue.int) ?? .null] }

    fileprivate init(json: CeleryValue) {
        self.init(json.arrayValue?.first?.stringValue ?? "", item: json.arrayValue?.last?.intValue)
    }
}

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
            ("written_off", writtenOff),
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
            case "written_off": writtenOff = value.intValue ?? 0
            default: break
            }
        }
        firstCall = json["first_call"]?.intValue ?? call
    }
}
